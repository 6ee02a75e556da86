// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/client"
)

// Claim: reading a state in several ranges restores the state only once. The cache stays within its
// size limit, and eventually evicts every entry.
func TestStateCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 256 << 20
		s := stateCache{limit: 2 * size}
		expect := func(what string, number uint64, pieces, want int) {
			t.Helper()
			restores := 0
			for range pieces {
				if _, err := s.read(t.Context(), cacheKey{number: number}, size, size/100+1, nil, func() (client.Checkpoint, error) {
					restores++
					return client.Checkpoint{State: []byte("x")}, nil
				}); err != nil {
					t.Fatal(err)
				}
			}
			if restores != want {
				t.Errorf("%s: %d restores, want %d", what, restores, want)
			}
		}
		expect("all pieces, twice", 1, 200, 2)
		expect("a second state", 2, 10, 1)
		expect("a third state", 3, 10, 1)
		expect("a state without room", 4, 10, 10)
		time.Sleep(2 * minCacheIdle)
		expect("after the others paused", 4, 10, 1)
		time.Sleep(2 * cacheTTL)
		if s.mu.Lock(); s.bytes != 0 || len(s.states) != 0 {
			t.Errorf("%d bytes stay", s.bytes)
		}
		s.mu.Unlock()
	})
}
