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

// patience is how long a vote that decides nothing waits for company.
const patience = time.Millisecond

// maxBallots bounds the transactions whose votes are counted. Votes in others do not wait.
const maxBallots = 4096

// ballots counts the votes that are missing in transactions that were begun here. While others
// are missing, a yes decides nothing, and is worth no entry of its own.
type ballots struct {
	mu      sync.Mutex
	missing map[hawser.TxnID]int // guarded by mu
}

// patient takes note of a command, and reports whether it may wait for others.
func (b *ballots) patient(c fsm.Command) bool {
	switch c := c.(type) {
	case *twophase.BeginTxn:
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.missing == nil || len(b.missing) >= maxBallots {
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
