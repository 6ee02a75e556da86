// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"io"
	"testing"
	"time"
)

// Claim: a stream is no faster than the link's rate, even if its last segment is small.
func TestRate_LimitsAStream(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		t.Helper()
		p.Inject(Fault{Matches: fromA, Rate: 100_000})
		began := time.Now()
		for _, size := range []int{100_000, 100_000, 1} {
			must(p.atA.Write(make([]byte, size)))
		}
		must(io.ReadFull(p.atB, make([]byte, 200_001)))
		if took := time.Since(began).Round(10 * time.Millisecond); took != 2*time.Second {
			t.Errorf("the transfer took %v, want 2s", took)
		}
	})
}
