// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"sync"
	"time"
)

// maxWithheld is the total time for which the repeat of a step withholds its votes.
const maxWithheld = 5 * time.Second

// withholding keeps the state lock during the waits of a step that is repeated after a conflict, so that
// the step finishes although transactions keep arriving. The zero value withholds nothing. It is safe for
// concurrent use.
type withholding struct {
	mu sync.Mutex
	// left is the time for which the step may still withhold its votes.
	left time.Duration
	// since is the start of the last wait in which the step has withheld its votes.
	since time.Time
	// yields counts the calls that wait for another agent, which may in turn wait for this agent's vote.
	yields int
}

// unlock is called when the step begins a wait. It releases the lock at once, or passes it to withheldHolder
// until the time is used up or the step yields. The step must call end after the wait.
func (w *withholding) unlock(lock *stateLock) (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.left <= 0 || w.yields > 0 {
		lock.release(stepHolder)
		return func() {}
	}
	lock.pass(stepHolder, withheldHolder)
	w.since = time.Now()
	timer := time.AfterFunc(w.left, func() { w.release(lock) })
	return func() {
		timer.Stop()
		w.mu.Lock()
		defer w.mu.Unlock()
		if lock.pass(withheldHolder, stepHolder) {
			w.left -= time.Since(w.since)
		}
	}
}

// release lets the agent vote for the rest of the current wait.
func (w *withholding) release(lock *stateLock) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if lock.heldBy(withheldHolder) {
		w.left -= time.Since(w.since)
		lock.release(withheldHolder)
	}
}

// yield makes the agent vote in every wait of the step, until end is called.
func (t *Turn[S]) yield() (end func()) {
	w := &t.withholding
	w.mu.Lock()
	w.yields++
	w.mu.Unlock()
	w.release(t.ownership.lock)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.yields--
	}
}
