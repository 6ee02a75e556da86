// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package loglimit limits the rate of log lines. It imports no logging library, so that any layer
// can use it.
package loglimit

import (
	"sync"
	"time"
)

// maxKeys is the maximum number of keys that a [Limiter] tracks. At the limit, the Limiter resets
// all keys.
const maxKeys = 256

// Limiter limits the rate of log lines, separately for each key. It is safe for concurrent use.
type Limiter struct {
	lines    int
	interval time.Duration

	mu      sync.Mutex
	windows map[string]*window
}

// window counts the lines of one key in the interval that began at start.
type window struct {
	start time.Time
	lines int
}

// New returns a Limiter that allows the given number of lines per key in each interval.
func New(lines int, interval time.Duration) *Limiter {
	return &Limiter{lines: lines, interval: interval, windows: map[string]*window{}}
}

// Allow reports whether a line with the given key may be logged at now. For the first line of an
// interval, it also returns the number of lines that were suppressed in the previous interval.
func (l *Limiter) Allow(key string, now time.Time) (ok bool, suppressed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := l.windows[key]
	if w == nil {
		if len(l.windows) >= maxKeys {
			clear(l.windows)
		}
		w = &window{start: now}
		l.windows[key] = w
	}
	if now.Sub(w.start) >= l.interval {
		suppressed = max(w.lines-l.lines, 0)
		*w = window{start: now}
	}
	w.lines++
	return w.lines <= l.lines, suppressed
}
