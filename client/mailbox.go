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

	mu     sync.Mutex
	update *hawserv1.ParticipateResponse // guarded by mu
	// turn is the transaction that is being prepared, and over cancels the preparation. Both are
	// guarded by mu.
	turn   string
	cancel context.CancelFunc
}

func newMailbox() *mailbox { return &mailbox{full: make(chan struct{}, 1)} }

// put stores an update. It cancels the preparation of a transaction that is no longer first in the
// agent's queue.
func (m *mailbox) put(update *hawserv1.ParticipateResponse) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.update = update
	if m.cancel != nil && update.GetTurn().GetId().GetId() != m.turn {
		m.cancel()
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
		return m.update, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// watch calls over when txn is no longer first in the agent's queue, unless stop is called first.
func (m *mailbox) watch(txn string, cancel context.CancelFunc) (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.turn, m.cancel = txn, cancel; m.update.GetTurn().GetId().GetId() != txn {
		cancel()
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.turn, m.cancel = "", nil
	}
}
