// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"io"

	"github.com/hawserdb/hawser/cluster/leader/lease"
	"github.com/hawserdb/hawser/fsm/claim"
)

// newLeases makes the table of the deadlines of leases.
func (n *Node) newLeases() *lease.Manager {
	return lease.New(lease.Config{
		Self: n.id, ReadyTerm: n.proposer.ReadyTerm, Health: n.health.State,
		Round: func(ctx context.Context) error {
			_, err := n.reads.LeaderIndex(ctx)
			return err
		},
		View: func() (lease.View, error) { return n.claims() },
	})
}

// claims is a view of the machine that shows who holds what.
type claims struct {
	claim.Claims
	io.Closer
}

func (n *Node) claims() (claims, error) {
	view, err := n.machine.View()
	if err != nil {
		return claims{}, err
	}
	return claims{view.Claims(), view}, nil
}
