// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/poll"
)

const (
	// independent is how many other voters confirm a state at once: one of them may be
	// the one that it came from.
	independent = 2
	// uncontradicted is how many times in a row it must be that one voter confirms a state
	// and all others answer and do not contradict, where there are not so many: what is
	// wrong the others notice within two audits.
	uncontradicted = 10
)

// confirm asks the other voters about a state that was taken over from one of them,
// unless it is confirmed.
func (a *Auditor) confirm(ctx context.Context) {
	if own, adopted := a.unconfirmed(); adopted != 0 {
		a.confirmed(adopted, a.count(ctx, own))
	}
}

// unconfirmed returns what this node had at its last audit after a state was taken over,
// and that state's last entry: 0 if there is none to confirm, or no such audit yet.
func (a *Auditor) unconfirmed() (own fsm.Mark, adopted uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := len(a.marks)
	if a.adopted == 0 || n == 0 || a.marks[n-1].Index <= a.adopted || a.suspect != 0 {
		return own, 0
	}
	return a.marks[n-1], a.adopted
}

// answers are how many other voters have the same, have something else, and could not be
// asked; the rest cannot tell.
type answers struct{ same, other, failed int }

func (a *Auditor) count(ctx context.Context, own fsm.Mark) (n answers) {
	for got := range a.tell(ctx, poll.Except(a.cfg.Peers.Voters(), a.cfg.Self), own) {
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
func (a *Auditor) confirmed(adopted uint64, got answers) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.adopted != adopted || a.suspect != 0:
		return
	case got.other > 0 || got.failed > 0 && got.same < independent || got.same == 0:
		a.confirmations = 0
		return
	}
	if a.confirmations++; got.same >= independent || a.confirmations >= uncontradicted {
		a.adopted, a.confirmations = 0, 0
	}
}
