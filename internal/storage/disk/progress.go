// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// Progress notes when the disk did something last. Everything in a node that writes to one
// disk shares it. It is safe for concurrent use; the zero value is ready.
//
// A disk that writes ten megabytes a second needs half a minute for what a busy node holds in
// memory, and a small write behind that waits as long. Such a node must go on. On a disk that
// hangs no call returns, whatever it was for. So whoever waits for a call asks whether another
// one has returned meanwhile.
type Progress struct {
	// Pacer tells background work on the disk how long to rest.
	Pacer flowcontrol.Pacer

	mu   sync.Mutex
	last time.Time
}

// Returned notes that a write or a sync has returned.
func (p *Progress) Returned() {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = now
}

// Quiet returns for how long an operation that began at the given time has waited while
// nothing returned.
func (p *Progress) Quiet(began time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.After(began) {
		began = p.last
	}
	return time.Since(began)
}

const (
	// stoodStill is how late a sleep ends only when the process did not run.
	stoodStill = time.Second
	// maxNap is how long a sleep is at most: at the end of a longer one the process may run
	// again although it has stood still for most of the time.
	maxNap = time.Second
)

// Hangs waits until returned says that an operation, which began at the given time, has returned,
// or until nothing has returned for the time limit. It reports whether the latter is so. After a
// time in which the process itself stood still it gives the whole limit once more: calls may
// have returned, and nobody could see it.
func (p *Progress) Hangs(began time.Time, limit time.Duration, returned func() bool) bool {
	for !returned() {
		left := limit - p.Quiet(began)
		if left <= 0 {
			return true
		}
		before, nap := time.Now(), min(left, maxNap)
		time.Sleep(nap)
		if now := time.Now(); now.Sub(before) > nap+stoodStill {
			began = now
		}
	}
	return false
}
