// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// voteDelay is the longest time that a vote waits to share an entry, if the vote does not decide
// its transaction.
const voteDelay = time.Millisecond

// maxTrackedTxns limits the transactions whose votes are counted. Votes in other transactions do
// not wait.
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
		b.missing[c.ID] = len(c.Participants)
	case *twophase.VoteTxn:
		b.mu.Lock()
		defer b.mu.Unlock()
		if left := b.missing[c.ID] - 1; left > 0 && c.Yes {
			b.missing[c.ID] = left
			return true
		}
		delete(b.missing, c.ID)
	}
	return false
}
