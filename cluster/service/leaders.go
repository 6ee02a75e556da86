// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// maxForward bounds one attempt at a leader, however busy it is: within routeBudget there must be
// time for the next leader, if this one has stopped.
const maxForward = 2 * time.Second

// leaderTimeouts knows how long the leader takes to answer. A new one begins anew.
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
