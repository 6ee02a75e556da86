// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"sync"
	"time"

	"github.com/hawserdb/hawser"
)

const (
	// maxSuspects is the max number of versions that are queued for investigation after they failed
	// verification. The periodic verification of all versions finds any that did not fit.
	maxSuspects = 1000
	// minRetryDelay is the initial delay before a version is investigated again after an
	// inconclusive attempt. It doubles up to maxRetryDelay.
	minRetryDelay = 2 * time.Second
	maxRetryDelay = time.Minute
)

// suspects is the queue of versions that failed verification on this node or on another. The zero
// value is empty.
type suspects struct {
	mu   sync.Mutex
	list []suspect
}

type suspect struct {
	version hawser.VersionRef
	due     time.Time
	again   time.Duration
	// repairs counts the repairs after which the version still failed verification.
	repairs int
}

// add queues a version unless it is already queued or the queue is full. It reports whether it
// added the version.
func (s *suspects) add(version hawser.VersionRef, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, have := range s.list {
		if have.version == version {
			return false
		}
	}
	if len(s.list) >= maxSuspects {
		return false
	}
	s.list = append(s.list, suspect{version: version, due: now, again: minRetryDelay})
	return true
}

// next returns the version whose investigation is the most overdue, among those that failed
// verification. It also schedules a retry, in case the investigation is inconclusive.
func (s *suspects) next(now time.Time) (hawser.VersionRef, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var first *suspect
	for i := range s.list {
		if have := &s.list[i]; !have.due.After(now) && (first == nil || have.due.Before(first.due)) {
			first = have
		}
	}
	if first == nil {
		return hawser.VersionRef{}, false
	}
	first.due = now.Add(first.again)
	first.again = min(2*first.again, maxRetryDelay)
	return first.version, true
}

// settle removes a version from the queue of versions that await an investigation.
func (s *suspects) settle(version hawser.VersionRef) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, have := range s.list {
		if have.version == version {
			s.list = append(s.list[:i], s.list[i+1:]...)
			return
		}
	}
}

// repaired records a repair after which the version still fails verification, and returns the total
// number of such repairs of that version.
func (s *suspects) repaired(version hawser.VersionRef) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.list {
		if have := &s.list[i]; have.version == version {
			have.repairs++
			return have.repairs
		}
	}
	return 0
}

func (s *suspects) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.list)
}
