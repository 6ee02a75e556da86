// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Claim: a feed that always has entries keeps the member busy, and builds no long queue before a slow
// disk or a thin link. Method: the member handles one request at a time.
func TestFeedFlow_BoundsTheQueue(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		roundTrip, handling time.Duration
		bytes               int
		minFlight           int
		maxLatency          time.Duration
	}{
		"near member": {ms, 10 * ms, 1000, 1, 11 * ms},
		"slow disk":   {30 * ms, 10 * ms, 1000, 3, 50 * ms},
		"fast disk":   {150 * ms, ms, 1000, maxFeedRequests, 155 * ms},
		"thin link":   {150 * ms, 100 * ms, 128 << 10, 2, 500 * ms},
	} {
		flow := newFeedFlow(&linkRate{rate: initialRate}, 600*ms)
		now := time.Now()
		flow.link.observe(0, c.roundTrip, false)
		next := &feedBatch{entries: make([]*raft.Log, 1), bytes: c.bytes}
		var latency time.Duration
		var flight int
		for range 500 {
			for flow.admits(next) {
				flow.add(c.bytes, now)
			}
			flight = len(flow.requests)
			sentAt := flow.requests[0].sentAt
			latency = max(now.Sub(sentAt), c.roundTrip) + c.handling
			now = sentAt.Add(latency)
			flow.confirm(now)
		}
		if flight < c.minFlight {
			t.Errorf("%s: %d requests are in flight, want at least %d", name, flight, c.minFlight)
		}
		if latency > c.maxLatency {
			t.Errorf("%s: a request takes %v, want at most %v", name, latency, c.maxLatency)
		}
	}
}
