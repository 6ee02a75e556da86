// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"testing"
	"time"
)

func TestRoundTrip_IgnoresBurstsAndFollowsLastingChanges(t *testing.T) {
	var r RoundTrip
	now := time.Now()
	for i, step := range []struct{ after, took, want time.Duration }{
		{0, 30, 30},
		{time.Second, 10, 10},
		{time.Second, 500, 10},
		{roundTripPeriod, 150, 10},
		{roundTripPeriod + time.Second, 160, 150},
		{time.Hour, 200, 200},
	} {
		now = now.Add(step.after)
		if got := r.Observe(step.took, now); got != step.want {
			t.Errorf("step %d: got %v, want %v", i, got, step.want)
		}
	}
}
