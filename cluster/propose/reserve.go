// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import "sync/atomic"

const (
	// reserveBytes is the size of the removals that a leader proposes while storage is full.
	reserveBytes = 64 << 20
	// removalOverhead is the size that a removal counts in addition to its content.
	removalOverhead = 4 << 10
)

// reserve bounds the saves that shrink a state on full disks. Each of them adds a version, so they could
// otherwise use up the space that the nodes need for deletes.
type reserve struct{ used atomic.Int64 }

// take reports whether a removal with a content of this size fits.
func (r *reserve) take(size int) bool {
	return r.used.Add(int64(size)+removalOverhead) <= reserveBytes
}

// isUsed reports whether take was called since the last refill.
func (r *reserve) isUsed() bool { return r.used.Load() != 0 }

// refill restores the whole reserve. It writes nothing in the usual case, because every save calls it.
func (r *reserve) refill() {
	if r.isUsed() {
		r.used.Store(0)
	}
}
