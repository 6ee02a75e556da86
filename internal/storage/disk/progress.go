// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// Progress records when the disk last completed an operation. All components of a node that write
// to the same disk share one Progress. It is safe for concurrent use, and the zero value is ready
// to use.
//
// A disk that writes 10 MB/s needs half a minute to flush the memory of a busy node, and a small
// write queued behind the flush waits just as long. Such a node must keep running. On a hung disk,
// no call returns at all. A caller that waits for an operation therefore checks whether any other
// operation has completed in the meantime.
type Progress struct {
	// Pacer determines how long background work on the disk pauses.
	Pacer flowcontrol.Pacer

	mu   sync.Mutex
	last time.Time
}

// RecordCompletion records that a write or sync has completed.
func (p *Progress) RecordCompletion() {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = now
}

// StalledFor returns the time since began or since the last completed operation, whichever is later.
func (p *Progress) StalledFor(began time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.After(began) {
		began = p.last
	}
	return time.Since(began)
}

const (
	// stallThreshold is the oversleep above which the process is assumed to have been suspended.
	stallThreshold = time.Second
	// maxSleep limits each sleep while waiting for a disk operation. A suspension of the process is
	// detected by a sleep that ends late, and a longer sleep could end on time even though the
	// process was suspended for most of it.
	maxSleep = time.Second
)

// Hangs reports whether an operation that started at began is hung. It blocks until returned
// reports true, or until no operation has completed for the duration limit. If the process itself
// was suspended, the limit starts again, because operations may have completed unobserved.
func (p *Progress) Hangs(began time.Time, limit time.Duration, returned func() bool) bool {
	for !returned() {
		left := limit - p.StalledFor(began)
		if left <= 0 {
			return true
		}
		before, sleep := time.Now(), min(left, maxSleep)
		time.Sleep(sleep)
		if now := time.Now(); now.Sub(before) > sleep+stallThreshold {
			began = now
		}
	}
	return false
}
