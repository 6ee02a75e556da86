// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"slices"
	"time"
)

// maxCommitTimes limits the samples of the commit index. They cover at least ten minutes.
const maxCommitTimes = int(10 * time.Minute / pollInterval)

// commitTime records that the entries up to index were committed at the given time.
type commitTime struct {
	index uint64
	at    time.Time
}

// commitTimes holds the leader's recent samples of its commit index, oldest first.
type commitTimes []commitTime

// add appends a sample, unless the index is unchanged.
func (c commitTimes) add(index uint64, at time.Time) commitTimes {
	if len(c) > 0 && c[len(c)-1].index >= index {
		return c
	}
	if len(c) == maxCommitTimes {
		c = c[1:]
	}
	return append(c, commitTime{index, at})
}

// delay returns the age of the oldest sample above the index applied, or 0 if there is none.
func (c commitTimes) delay(applied uint64, now time.Time) time.Duration {
	i := slices.IndexFunc(c, func(s commitTime) bool { return s.index > applied })
	if i < 0 {
		return 0
	}
	return max(now.Sub(c[i].at), 0)
}
