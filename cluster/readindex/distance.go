// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package readindex

import (
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// Distance returns the time that a read index spends on the network. On the leader, that is the round
// trip to the nearest majority that responds. It returns 0 if that time is unknown, or below
// [flowcontrol.MinDistance].
func (x *Indexer) Distance() time.Duration {
	if d := time.Duration(x.roundTrip.Load()); d >= flowcontrol.MinDistance {
		return d
	}
	return 0
}

// voterTrips holds the round trip to each voter. Separate estimates let the distance rise at once when
// a near voter fails.
type voterTrips map[string]flowcontrol.RoundTrip

// observe records a reply, and returns the round trip to its voter.
func (v voterTrips) observe(r reply) time.Duration {
	trip := v[r.voter]
	estimate := trip.Observe(r.took, time.Now())
	v[r.voter] = trip
	return estimate
}

// prune keeps the estimates from outnumbering the voters.
func (v voterTrips) prune(voters []string) {
	if len(v) > len(voters) {
		maps.DeleteFunc(v, func(id string, _ flowcontrol.RoundTrip) bool { return !slices.Contains(voters, id) })
	}
}
