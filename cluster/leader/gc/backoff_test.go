// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"testing"
	"time"
)

func TestScanCost_OnlyLongScansOfAnUnchangedStateBackOff(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{
		time.Millisecond: passInterval, 300 * time.Millisecond: 10 * time.Minute, time.Minute: maxIdleInterval,
	} {
		c := scanCost{revision: 7, took: took}
		if idle, changed := c.interval(7), c.interval(8); idle != want || changed != passInterval {
			t.Errorf("after a scan of %s: %s if idle, want %s; %s after a write", took, idle, want, changed)
		}
	}
}
