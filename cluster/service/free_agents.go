// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"time"

	"github.com/hawserdb/hawser"
)

const (
	// largePoolSize are as many below a prefix as take some milliseconds to look at. Each member of a pool
	// asks every two seconds, and a large pool has many members.
	largePoolSize = 10_000
	// scanCacheFactor is for how long a look at so many is good, in times that it took.
	scanCacheFactor = 4
	// maxScanResults is how many free agents it notes, maxCachedScans how many looks are kept.
	maxScanResults, maxCachedScans = 10_000, 16
)

// freeAgents finds the agents for ClaimAny. What it has found below prefixes with many agents it uses
// again, for a while. It is for one goroutine at a time.
type freeAgents struct {
	scans map[hawser.AgentID]*freeScan // by the prefix
}

// freeScan is one look at the agents below a prefix.
type freeScan struct {
	free   []string
	agents int
	// truncated is set if there were more that are free.
	truncated bool
	expires   time.Time
}

// take returns up to want agents below a prefix that are free, as far as known, and how many there are.
// look finds the first so many, and counts all.
func (f *freeAgents) take(prefix hawser.AgentID, want int, scan func(limit int) ([]string, int, error)) (free []string, agents int, err error) {
	l := f.scans[prefix]
	if l == nil || time.Now().After(l.expires) || want > 0 && len(l.free) == 0 && l.truncated {
		begun := time.Now()
		l = &freeScan{}
		if l.free, l.agents, err = scan(maxScanResults); err != nil {
			return nil, 0, err
		}
		l.truncated, l.expires = len(l.free) == maxScanResults, time.Now().Add(scanCacheFactor*time.Since(begun))
		f.keep(prefix, l)
	}
	free = l.free[:min(want, len(l.free))]
	l.free = l.free[len(free):]
	return free, l.agents, nil
}

func (f *freeAgents) keep(prefix hawser.AgentID, l *freeScan) {
	delete(f.scans, prefix)
	if l.agents < largePoolSize {
		return
	}
	if f.scans == nil || len(f.scans) >= maxCachedScans {
		f.scans = map[hawser.AgentID]*freeScan{}
	}
	f.scans[prefix] = l
}
