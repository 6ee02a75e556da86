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
func (c *core) newLeases() *lease.Manager {
	return lease.New(lease.Config{
		Self: c.node.id, ReadyTerm: c.proposer.ReadyTerm, Health: c.health.State,
		Round: func(ctx context.Context) error {
			_, err := c.reads.LeaderIndex(ctx)
			return err
		},
		View: func() (lease.View, error) { return c.claims() },
	})
}

// claims is a view of the machine that shows who holds what.
type claims struct {
	claim.Claims
	io.Closer
}

func (c *core) claims() (claims, error) {
	view, err := c.node.machine.View()
	if err != nil {
		return claims{}, err
	}
	return claims{view.Claims(), view}, nil
}
