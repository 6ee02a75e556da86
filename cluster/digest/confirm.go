// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package digest

import (
	"context"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// minConfirmingVoters is the number of other voters that must have the same digest as a state
	// that this node copied from another replica, for that state to be confirmed immediately. One
	// voter is not enough, because the state may have been copied from that voter.
	minConfirmingVoters = 2
	// minUncontestedPolls is the number of consecutive polls of the voters that confirm a state
	// copied from another replica, if only one voter has the same digest. In each poll, all other
	// voters must answer and none may have a different digest. Those voters would notice a wrong
	// state within two digest checks.
	minUncontestedPolls = 10
)

// confirm polls the other voters about a state that this node copied from another replica, if the
// voters have not confirmed that state yet.
func (c *Checker) confirm(ctx context.Context) {
	if own, adopted := c.unconfirmed(); adopted != 0 {
		c.confirmed(adopted, c.count(ctx, own))
	}
}

// unconfirmed returns this node's digest at its last digest check, and the last log index of the
// state that this node copied from another replica. The index is 0 if no copied state awaits
// confirmation by the voters, or if no check has happened since the copy was installed.
func (c *Checker) unconfirmed() (own fsm.Mark, adopted uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := len(c.marks)
	if c.adopted == 0 || n == 0 || c.marks[n-1].Index <= c.adopted || c.suspect != 0 {
		return own, 0
	}
	return c.marks[n-1], c.adopted
}

// answers counts the other voters that agree, disagree, or could not be reached. The remaining
// voters do not have the digest.
type answers struct{ same, other, failed int }

func (c *Checker) count(ctx context.Context, own fsm.Mark) (n answers) {
	for got := range c.exchange(ctx, async.Except(c.cfg.Peers.Voters(), c.cfg.Self), own) {
		switch {
		case got.Err != nil:
			n.failed++
		case !got.Value.known:
		case got.Value.digest == own.Digest:
			n.same++
		default:
			n.other++
		}
	}
	return n
}

// confirmed records the voters' answers about a state that this node copied from another replica.
// adopted is the last log index of that state.
func (c *Checker) confirmed(adopted uint64, got answers) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.adopted != adopted || c.suspect != 0:
		return
	case got.other > 0 || got.failed > 0 && got.same < minConfirmingVoters || got.same == 0:
		c.confirmations = 0
		return
	}
	if c.confirmations++; got.same >= minConfirmingVoters || c.confirmations >= minUncontestedPolls {
		c.adopted, c.confirmations = 0, 0
	}
}
