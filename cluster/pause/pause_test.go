// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package pause

import (
	"testing"
	"testing/synctest"
	"time"
)

// Claim: a meter counts a pause once and for one minute, even if it is read before its own goroutine wakes.
// Only a long pause changes Resumed. Method: the test plays the role of Run.
func TestMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		oversleep := func(late time.Duration) {
			m.wake(time.Now().Add(time.Second))
			time.Sleep(time.Second + late)
		}
		want := func(wantTotal, wantLongest time.Duration, wantResumed time.Time) {
			t.Helper()
			if total, longest := m.Total(); total != wantTotal || longest != wantLongest {
				t.Errorf("Total returns %v and %v, want %v and %v", total, longest, wantTotal, wantLongest)
			}
			if got := m.Resumed(); !got.Equal(wantResumed) {
				t.Errorf("Resumed returns %v, want %v", got, wantResumed)
			}
		}
		oversleep(minDelay - 1)
		want(0, 0, time.Time{})
		oversleep(minDelay)
		want(minDelay, minDelay, time.Time{})
		oversleep(time.Second)
		resumed := time.Now()
		want(time.Second+minDelay, time.Second, resumed)
		go m.Run(t.Context(), time.Second)
		time.Sleep(Window / 2)
		want(time.Second+minDelay, time.Second, resumed)
		time.Sleep(Window)
		want(0, 0, resumed)
	})
}
