// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import "github.com/hawserdb/hawser/internal/backupstore"

// flushRetries records which failures the current flush has retried. A failure may be minutes old, and
// its cause gone, such as the election at the node's start.
type flushRetries struct {
	poll, increment bool
}

// Flush starts the pending backups without waiting for their next poll, and an increment without
// waiting for its time. It reports whether a backup is still pending, so a node that is about to stop
// calls it until it returns false. A failed backup is retried once. Flush returns false if that retry
// fails, and for a nil Schedule.
func (s *Schedule) Flush() (isPending bool) {
	if s == nil {
		return false
	}
	s.mu.Lock()
	isPending = !s.isSettled && s.retryPollLocked()
	s.mu.Unlock()
	if isPending {
		signal(s.wake)
	}
	return s.FlushIncrement() || isPending
}

// FlushIncrement is like [Schedule.Flush], but only for increments. It retries an archive only if the
// increment cannot be written without it.
func (s *Schedule) FlushIncrement() (isPending bool) {
	if s == nil || s.cfg.Incremental == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	unsaved, err := s.cfg.Unsaved(s.tip.Position)
	if err != nil || !unsaved.exists(s.tip.Position) {
		return false
	}
	if s.awaitsArchiveLocked() {
		if !s.retryPollLocked() {
			return false
		}
		if s.incrementErr != nil { // a retry would fail again until the archive exists
			return true
		}
	}
	if !s.forgetIncrementErrorLocked() {
		return false
	}
	s.isHurried = true
	signal(s.increments.wake)
	return true
}

// AbandonFlush reports that the node keeps running, so that its next flush may retry failures again.
func (s *Schedule) AbandonFlush() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retried = flushRetries{}
}

// awaitsArchiveLocked reports whether increments may be impossible until a poll has written an archive.
func (s *Schedule) awaitsArchiveLocked() bool {
	isContinuable := s.tip.Position.Offset > 0 && s.tip.Unreadable == nil
	hasEnded := s.tip.Length >= backupstore.MaxChain || s.outdated == s.tip.Base.Name
	return !s.isSettled && (!isContinuable || hasEnded)
}

// retryPollLocked repeats a failed poll. It returns false if this flush has done so in vain.
func (s *Schedule) retryPollLocked() (maySucceed bool) {
	if s.status.Err != nil && !s.retried.poll {
		s.retried.poll = true
		s.status.Err = nil
		signal(s.wake)
	}
	return s.status.Err == nil
}

// forgetIncrementErrorLocked clears an increment's failure. It returns false if this flush has done so in vain.
func (s *Schedule) forgetIncrementErrorLocked() (maySucceed bool) {
	if s.incrementErr != nil && !s.retried.increment {
		s.retried.increment = true
		s.incrementErr = nil
	}
	return s.incrementErr == nil
}

func (s *Schedule) setSettled(is bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isSettled = is
}
