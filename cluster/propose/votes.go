// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"math/bits"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// voteDelay is the longest time that a vote waits to share an entry, if the vote does not decide
// its transaction.
const voteDelay = time.Millisecond

// maxTrackedTxns limits the transactions whose outstanding votes the leader counts. A vote in any
// other transaction does not wait to share a log entry.
const maxTrackedTxns = 4096

// voteTracker counts the outstanding votes of transactions that began on this leader. While other
// votes are outstanding, a yes vote decides nothing and does not need its own entry.
type voteTracker struct {
	mu      sync.Mutex
	missing map[hawser.TxnID]int // guarded by mu
}

// canDelay updates the counts of outstanding votes for command c, and reports whether c may wait to
// share a log entry with other commands.
func (b *voteTracker) canDelay(c fsm.Command) bool {
	switch c := c.(type) {
	case *twophase.BeginTxn:
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.missing == nil || len(b.missing) >= maxTrackedTxns {
			b.missing = make(map[hawser.TxnID]int)
		}
		b.missing[c.ID] = len(c.Participants) - bits.OnesCount64(c.Arrival.InMemory)
	case *twophase.VoteTxn:
		b.mu.Lock()
		defer b.mu.Unlock()
		if left := b.missing[c.ID] - 1; left > 0 && c.Yes {
			b.missing[c.ID] = left
			return true
		}
		delete(b.missing, c.ID)
	case *twophase.SettleTxn:
		if c.Begin == nil {
			b.mu.Lock()
			defer b.mu.Unlock()
			delete(b.missing, c.ID)
		}
	}
	return false
}

// turns counts the undecided transactions of each agent, from the events of this leader's entries.
// An agent votes in one transaction at a time, so the counts predict which agents vote next. A wrong
// count affects only the pacing.
type turns map[hawser.AgentID]int

// advance processes the results of an entry. It returns the number of commands that the entry is
// likely to cause: a vote from each agent that may now vote in another transaction, and a command
// from the initiator of each committed transaction. voter is one of those agents, or zero.
func (t *turns) advance(results []fsm.Result) (commands int, voter hawser.AgentID) {
	for i := range results {
		committed := false
		for k := range results[i].Events {
			e := &results[i].Events[k]
			committed = committed || e.Kind == hawser.EventTxnCommitted
			if t.hasNewTurn(e) {
				commands, voter = commands+1, e.Name
			}
		}
		if committed {
			commands++
		}
	}
	return commands, voter
}

// hasNewTurn updates an agent's count of undecided transactions from the event e. It reports
// whether that agent may now vote in another transaction.
func (t *turns) hasNewTurn(e *hawser.Event) bool {
	switch e.Kind { //nolint:exhaustive // other events do not change an agent's queue of transactions
	case hawser.EventTxnBegun:
		if *t == nil || len(*t) >= maxTrackedTxns {
			*t = turns{}
		}
		// The name may point into the log entry, which the map must not retain.
		id := hawser.AgentID{Namespace: strings.Clone(e.Name.Namespace), Name: strings.Clone(e.Name.Name)}
		(*t)[id]++
		return (*t)[id] == 1
	case hawser.EventTxnCommitted, hawser.EventTxnAborted:
		if left := (*t)[e.Name] - 1; left > 0 {
			(*t)[e.Name] = left
			return true
		}
		delete(*t, e.Name)
	}
	return false
}
