// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/quota"
)

// Claim: over a minute, a caller gets its limit plus one second's burst, even if it shares the
// limit with others. A rejection by one limit uses up none of the others.
func TestMeter_TakesWhatIsAllowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		namespace := newMeter(quota.Limited{Namespace: "n", Limits: hawser.Limits{Requests: 100}})
		greedy := []*meter{newMeter(quota.Limited{Identity: "greedy", Limits: hawser.Limits{Requests: 10}}), namespace}
		other, got := []*meter{namespace}, map[string]int{}
		for range 60_000 {
			if err := take(greedy, 1); err == nil {
				got["greedy"]++
			} else if !errors.Is(err, hawser.ErrOverloaded) {
				t.Fatal(err)
			}
			if got["tries"]++; got["tries"]%20 == 0 && take(other, 1) == nil { // 50 a second
				got["other"]++
			}
			time.Sleep(time.Millisecond)
		}
		if got["greedy"] < 600 || got["greedy"] > 611 || got["other"] != 3_000 {
			t.Errorf("%v", got)
		}
	})
}

// Claim: bytes that were already transferred delay later transfers, and closed streams are
// released.
func TestMeter_TrafficAndStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := []*meter{newMeter(quota.Limited{Namespace: "n", Limits: hawser.Limits{Traffic: 1 << 20, Streams: 1}})}
		charge(m, minBurst)
		if wait := charge(m, 1<<20); wait < 900*time.Millisecond || wait > time.Second {
			t.Errorf("the next MiB waits %v", wait)
		}
		if err := take(m, 1); !errors.Is(err, hawser.ErrOverloaded) {
			t.Errorf("a call in between: %v", err)
		}
		time.Sleep(2 * time.Second)
		if err := take(m, 1); err != nil {
			t.Error(err)
		}
		closed, err := open(m)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := open(m); !errors.Is(err, hawser.ErrOverloaded) {
			t.Errorf("a second stream: %v", err)
		}
		closed()
		if _, err := open(m); err != nil {
			t.Error(err)
		}
	})
}
