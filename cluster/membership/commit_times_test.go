// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"testing"
	"time"
)

func TestCommitTimes_Delay(t *testing.T) {
	const last = 2000
	var c commitTimes
	now := time.Unix(0, 0)
	for index := range uint64(last + 1) {
		now = now.Add(time.Second)
		c = c.add(index, now)
	}
	now = now.Add(time.Minute) // the cluster is idle
	c = c.add(last, now)
	for applied, want := range map[uint64]time.Duration{
		last:      0,
		last - 1:  time.Minute,
		last - 61: 2 * time.Minute,
		0:         time.Minute + time.Duration(maxCommitTimes-1)*time.Second,
	} {
		if got := c.delay(applied, now); got != want {
			t.Errorf("at index %d, the delay is %v, want %v", applied, got, want)
		}
	}
}
