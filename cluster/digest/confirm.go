// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package digest

import (
	"context"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// independent is how many other voters confirm a state at once: one of them may be
	// the one that it came from.
	independent = 2
	// uncontradicted is how many times in a row it must be that one voter confirms a state
	// and all others answer and do not contradict, where there are not so many: what is
	// wrong the others notice within two checks.
	uncontradicted = 10
)

// confirm asks the other voters about a state that was taken over from one of them,
// unless it is confirmed.
func (c *Checker) confirm(ctx context.Context) {
	if own, adopted := c.unconfirmed(); adopted != 0 {
		c.confirmed(adopted, c.count(ctx, own))
	}
}

// unconfirmed returns what this node had at its last check after a state was taken over,
// and that state's last entry: 0 if there is none to confirm, or no such check yet.
func (c *Checker) unconfirmed() (own fsm.Mark, adopted uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := len(c.marks)
	if c.adopted == 0 || n == 0 || c.marks[n-1].Index <= c.adopted || c.suspect != 0 {
		return own, 0
	}
	return c.marks[n-1], c.adopted
}

// answers are how many other voters have the same, have something else, and could not be
// asked; the rest cannot tell.
type answers struct{ same, other, failed int }

func (c *Checker) count(ctx context.Context, own fsm.Mark) (n answers) {
	for got := range c.tell(ctx, async.Except(c.cfg.Peers.Voters(), c.cfg.Self), own) {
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

// confirmed takes in what others have said of a state that was taken over.
func (c *Checker) confirmed(adopted uint64, got answers) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.adopted != adopted || c.suspect != 0:
		return
	case got.other > 0 || got.failed > 0 && got.same < independent || got.same == 0:
		c.confirmations = 0
		return
	}
	if c.confirmations++; got.same >= independent || c.confirmations >= uncontradicted {
		c.adopted, c.confirmations = 0, 0
	}
}
