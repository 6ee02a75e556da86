// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"time"

	"github.com/hawserdb/hawser"
)

const (
	// largePoolSize is the number of agents under a prefix from which scans are cached. Such a scan
	// takes several milliseconds. Each member of a pool polls every two seconds, and a large pool
	// has many members.
	largePoolSize = 10_000
	// scanCacheFactor is the lifetime of a cached scan, as a multiple of the scan's duration.
	scanCacheFactor = 4
	// maxScanResults limits the free agents that a scan records, and maxCachedScans limits the
	// cached scans.
	maxScanResults, maxCachedScans = 10_000, 16
)

// freeAgents finds unclaimed agents for ClaimAny. It briefly caches the results for prefixes with
// many agents. It is not safe for concurrent use.
type freeAgents struct {
	scans map[hawser.AgentID]*freeScan // by the prefix
}

// freeScan is the result of one scan of the agents under a prefix.
type freeScan struct {
	free   []string
	agents int
	// truncated is set if there may be more free agents than the scan recorded.
	truncated bool
	expires   time.Time
}

// take returns up to want agents under prefix that were free at the last scan, and the total number
// of agents. scan returns the first limit free agents and the total.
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
