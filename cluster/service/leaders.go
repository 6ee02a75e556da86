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

// leaders knows how long the leader takes to answer. A new one begins anew.
type leaders struct {
	mu       sync.Mutex
	id       string
	patience *flowcontrol.Patience
}

func (l *leaders) patienceWith(id string) *flowcontrol.Patience {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.patience == nil || l.id != id {
		l.id, l.patience = id, new(flowcontrol.Patience)
	}
	return l.patience
}
