// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"sync"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// mailbox holds the latest update on an agent's transactions. Each update replaces the previous
// one. It has one producer and one consumer.
type mailbox struct {
	// full has capacity 1, and signals an unread update.
	full chan struct{}

	mu   sync.Mutex
	word *hawserv1.ParticipateResponse // guarded by mu
	// turn is the transaction that is being prepared, and over cancels the preparation. Both are
	// guarded by mu.
	turn string
	over context.CancelFunc
}

func newMailbox() *mailbox { return &mailbox{full: make(chan struct{}, 1)} }

// put stores an update. It cancels the preparation of a transaction that is no longer first in the
// agent's queue.
func (m *mailbox) put(word *hawserv1.ParticipateResponse) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.word = word
	if m.over != nil && word.GetTurn().GetId().GetId() != m.turn {
		m.over()
	}
	select {
	case m.full <- struct{}{}:
	default:
	}
}

// next waits for an unread update and returns it.
func (m *mailbox) next(ctx context.Context) (*hawserv1.ParticipateResponse, error) {
	select {
	case <-m.full:
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.word, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// watch calls over when txn is no longer first in the agent's queue, unless stop is called first.
func (m *mailbox) watch(txn string, over context.CancelFunc) (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.turn, m.over = txn, over; m.word.GetTurn().GetId().GetId() != txn {
		over()
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.turn, m.over = "", nil
	}
}
