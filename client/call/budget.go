// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import "sync"

// reserve is the number of retries that a new budget allows.
const reserve = 10

// retryBudget is a token bucket for retries. Each call adds a fraction of a token, and each retry
// takes a whole token. Apart from a reserve, retries therefore never exceed that fraction of the
// calls. This is Finagle's retry budget, and resembles gRPC's retry throttling (gRFC A6). The
// budget of failsafe-go limits only concurrent retries, so a thousand calls can become five
// thousand while they all wait in backoff.
type tokens struct {
	share, most float64

	mu   sync.Mutex
	have float64 // guarded by mu
}

// newRetryBudget returns a budget. A negative share allows no retries.
func newTokens(share float64) *tokens {
	if share < 0 {
		return &tokens{}
	}
	return &tokens{share: share, have: reserve, most: reserve + 100*share}
}

// deposit adds the share of one call.
func (t *tokens) deposit() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.have = min(t.have+t.share, t.most)
}

// take removes one token, and reports whether one was available.
func (t *tokens) take() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.have < 1 {
		return false
	}
	t.have--
	return true
}
