// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import "time"

// MinDistance is the round trip from which a peer counts as distant. Below it, larger batches gain more
// than overlapping requests do.
const MinDistance = 5 * time.Millisecond

// roundTripPeriod is the time for which a sample counts at least. It counts for at most twice as long.
// That outlasts a burst of load, which must not look like distance.
const roundTripPeriod = time.Minute

// RoundTrip estimates the round trip to a peer, without the time in queues, as the shortest recent
// sample. The zero value is ready to use. It is not safe for concurrent use.
type RoundTrip struct {
	// current is the minimum of the period that started at began, and previous that of the period before.
	current, previous time.Duration
	began             time.Time
}

// Observe records the duration of a request, and returns the estimate.
func (r *RoundTrip) Observe(took time.Duration, now time.Time) time.Duration {
	switch age := now.Sub(r.began); {
	case age > 2*roundTripPeriod:
		*r = RoundTrip{current: took, previous: took, began: now}
	case age > roundTripPeriod:
		*r = RoundTrip{current: took, previous: r.current, began: now}
	default:
		r.current = min(r.current, took)
	}
	return r.Estimate()
}

// Estimate returns the round trip, or 0 before the first sample.
func (r *RoundTrip) Estimate() time.Duration { return min(r.current, r.previous) }
