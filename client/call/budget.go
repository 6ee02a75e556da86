// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import "sync"

// reserve is the number of retries that a new retry budget allows before any calls have earned
// more.
const reserve = 10

// retryBudget is a token bucket for retries. Each call adds a fraction of a token, and each retry
// takes a whole token. Apart from a reserve, retries therefore never exceed that fraction of the
// calls. This is Finagle's retry budget, and resembles gRPC's retry throttling (gRFC A6). The
// budget of failsafe-go limits only concurrent retries, so a thousand calls can become five
// thousand while they all wait in backoff.
type retryBudget struct {
	share, capacity float64

	mu      sync.Mutex
	balance float64 // guarded by mu
}

// newRetryBudget returns a budget. A negative share allows no retries.
func newRetryBudget(share float64) *retryBudget {
	if share < 0 {
		return &retryBudget{}
	}
	return &retryBudget{share: share, balance: reserve, capacity: reserve + 100*share}
}

// deposit adds the fraction of a token that one call earns.
func (t *retryBudget) deposit() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.balance = min(t.balance+t.share, t.capacity)
}

// take removes one token, and reports whether one was available.
func (t *retryBudget) take() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.balance < 1 {
		return false
	}
	t.balance--
	return true
}
