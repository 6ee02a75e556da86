// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"

	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/fsm"
)

// newScrubber makes the node's scrubber, which notes what is applied from now
// on and works once it is started.
func (n *Node) newScrubber() *scrub.Scrubber {
	return scrub.New(scrub.Config{
		Self: n.id, View: func() (scrub.View, error) { return n.machine.View() }, Gate: n.gate,
		Repair: n.machine.Repair, RepairPart: n.machine.RepairPart,
		Peers: scrub.RPCClient{Port: n.port, VoterIDs: n.replica.voters, LeaderID: n.replica.Leader},
		Leads: n.Leads, Submit: func(ctx context.Context, cmd fsm.Command) (fsm.Result, error) { return n.proposer.Submit(ctx, cmd) },
		Halt: n.halt, Logger: n.part("scrub"), Delay: n.cfg.Tuning.ScrubDelay,
	})
}
