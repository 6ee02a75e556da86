// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"time"

	"github.com/hawserdb/hawser/fsm/history"
)

const (
	// minGain is the min number of bytes that a rewrite must free. It is roughly the cost of a log
	// entry and the records that the entry changes.
	minGain = 2 << 10
	// settledAfter is how long an agent must be idle before its newest segment counts as settled.
	settledAfter = 30 * time.Second
	// A settled segment is rewritten if at least 1/settledShare of it can be freed.
	settledShare = 16
)

// shouldRewrite reports whether it pays off to replace the dead bytes of r with a keyframe of the given
// stored size. idle is the time since the agent last saved.
//
// A segment that has stopped growing is rewritten at most once for its current dead bytes, so a
// small gain is enough. A growing segment would be rewritten repeatedly: an agent that saves
// forever and keeps its last ten versions makes one version dead with each save. In that case a
// rewrite must free as much as it writes. Each saved byte then costs at most one more byte in the
// log, and the dead bytes never exceed about one keyframe.
func shouldRewrite(r history.Rewrite, keyframe int64, idle time.Duration) bool {
	gain := r.Dead + r.Own - keyframe
	if gain < minGain {
		return false
	}
	if r.Grows && idle < settledAfter {
		return gain >= keyframe
	}
	return gain*settledShare >= r.Dead+r.Own+r.Rest
}
