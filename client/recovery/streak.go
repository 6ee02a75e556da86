// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import "time"

// streak counts the consecutive recovery attempts for an agent.
type streak struct {
	// Only attempts lead to a quarantine. outages counts restarts caused by an external outage, and
	// hindered counts actions that could not start because of one.
	attempts, outages, hindered int
	// lastEnded is when the last attempt ended.
	rested time.Time
}

// begin counts a new attempt, and returns its number among the attempts of its kind. The counts
// restart after stableFor without an attempt.
func (s *streak) begin(kind Failure, now time.Time, stableFor time.Duration) int {
	if now.Sub(s.rested) >= stableFor {
		s.attempts, s.outages = 0, 0
	}
	if kind == Outage {
		s.outages++
		return s.outages
	}
	s.outages = 0
	s.attempts++
	return s.attempts
}

// takeBack removes an attempt that was unnecessary or could not start.
func (s *streak) takeBack() {
	if s.outages > 0 {
		s.outages--
		return
	}
	s.attempts--
}

// pause returns the delay before an attempt. The first attempt has none, and the delay then doubles
// each time.
func (s *streak) pause(attempt int, first, most time.Duration) time.Duration {
	if attempt += s.hindered; attempt < 2 {
		return 0
	}
	return min(first<<min(attempt-2, 20), most)
}
