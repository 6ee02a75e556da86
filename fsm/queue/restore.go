// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"time"

	"github.com/hawserdb/hawser"
)

// RestoreGrace is the time after a full restore for which no agent with a concurrency limit is
// granted. It starts again when the cluster continues the lost cluster, because clients switch only
// then. It is part of [table.Level5] and must not change.
//
// Archives hold no claims, so an owner that is still inside a step counts against its limit only
// once it has claimed its agent again. With default settings, the owner of a durable run needs at
// most 24 s for that: 10 s for a call to the lost cluster to time out, 3 s for the attempt to end
// that call's lease, 1 s of pauses, and 10 s for the next call to find a new node.
const RestoreGrace = 30 * time.Second

// hold describes what a restored cluster does not know about the limits of one prefix. The zero
// value holds nothing back.
type hold struct {
	// since is the latest time at which the lost cluster may have granted an agent.
	since int64
	// recheck is the time at which to check again whether the prefix's agents have been indexed, or
	// 0 if they have.
	recheck int64
}

func (x Index) isRestored() bool { return x.State.Restored != 0 || x.State.Continued != 0 }

// holdOf returns the hold on the limits of a prefix.
func (x Index) holdOf(namespace, prefix string) (hold, error) {
	if !x.isRestored() {
		return hold{}, nil
	}
	h := hold{since: max(x.State.Restored, x.State.Continued)}
	// Archives hold no served prefixes. An owner that returned before its prefix was served again
	// counts only when the prefix's backfill reaches its agent. All other claims count at once.
	pending, err := x.Get(backfillKey(hawser.AgentID{Namespace: namespace, Name: prefix}))
	if pending != nil {
		h.recheck = x.State.Time + recheckDelay
	}
	return h, err
}

// end returns the time from which the hold allows claiming an agent with the bounds b. The restore
// counts as a start under every rate, because no archive shows the lost cluster's last start.
func (h hold) end(b bounds) (at int64) {
	if h.since == 0 || b == (bounds{}) {
		return 0
	}
	at = max(h.since+b.interval, h.recheck)
	if b.concurrency != 0 {
		at = max(at, h.since+int64(RestoreGrace))
	}
	return at
}
