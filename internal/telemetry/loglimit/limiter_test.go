// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package loglimit

import (
	"strconv"
	"testing"
	"time"
)

// Each key has its own limit, and the first line of an interval reports the suppressed lines.
func TestLimiter_Allow(t *testing.T) {
	l := New(2, time.Second)
	for i, step := range []struct {
		key        string
		second     int64
		ok         bool
		suppressed int
	}{
		{"a", 0, true, 0},
		{"a", 0, true, 0},
		{"a", 0, false, 0},
		{"b", 0, true, 0},
		{"a", 1, true, 1},
		{"a", 1, true, 0},
		{"b", 1, true, 0},
	} {
		if ok, suppressed := l.Allow(step.key, time.Unix(step.second, 0)); ok != step.ok || suppressed != step.suppressed {
			t.Errorf("step %d: got %v, %d, want %v, %d", i, ok, suppressed, step.ok, step.suppressed)
		}
	}
}

func TestLimiter_TracksLimitedKeys(t *testing.T) {
	l := New(1, time.Second)
	for i := range 3 * maxKeys {
		l.Allow(strconv.Itoa(i), time.Unix(1, 0))
	}
	if len(l.windows) > maxKeys {
		t.Errorf("%d keys are tracked, want at most %d", len(l.windows), maxKeys)
	}
}
