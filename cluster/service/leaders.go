// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// maxForward limits one forwarded attempt, however busy the leader is. If the leader has died,
// routeBudget must leave time to try the next one.
const maxForward = 2 * time.Second

// leaderTimeouts adapts the forwarding timeout to the leader's response times. It resets when the
// leader changes.
type leaderTimeouts struct {
	mu      sync.Mutex
	id      string
	timeout *flowcontrol.Patience
}

func (l *leaderTimeouts) timeoutFor(id string) *flowcontrol.Patience {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timeout == nil || l.id != id {
		l.id, l.timeout = id, new(flowcontrol.Patience)
	}
	return l.timeout
}
