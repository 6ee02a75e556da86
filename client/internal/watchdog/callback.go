// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package watchdog

import (
	"fmt"
	"sync"
	"time"
)

// Callbacks watches the functions of a program that block an agent outside of its steps, such as a
// participant's Commit. They run one at a time. The zero value is ready to use, and is safe for
// concurrent use.
type Callbacks struct {
	mu sync.Mutex
	// name describes the latest callback. began is its start, or zero if it has returned.
	name  string
	began time.Time
	// failure is the error of a callback that is being retried, or nil.
	failure error
}

// Stall describes a callback that blocks its agent. The zero value means that there is none.
type Stall struct {
	Problem string
	// Err is the callback's last error, or nil if the callback has not returned.
	Err error
	// Hangs is set if the callback has run for longer than [Long].
	Hangs bool
}

// Begin records the start of a callback whose error does not block the agent. It runs until end is
// called.
func (c *Callbacks) Begin(name string) (end func()) {
	c.begin(name)
	return c.Reset
}

// Attempt calls f, which the caller retries until it succeeds.
func (c *Callbacks) Attempt(name string, f func() error) error {
	c.begin(name)
	err := f()
	c.end(err)
	return err
}

// Reset records that no callback runs or will be retried.
func (c *Callbacks) Reset() { c.end(nil) }

func (c *Callbacks) begin(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if name != c.name {
		c.failure = nil
	}
	c.name, c.began = name, time.Now()
}

func (c *Callbacks) end(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.began, c.failure = time.Time{}, err
}

// Stall returns the current stall. A callback may run for limit or [Quiet], whichever is longer, and
// indefinitely if limit is negative.
func (c *Callbacks) Stall(limit time.Duration) Stall {
	c.mu.Lock()
	defer c.mu.Unlock()
	var took time.Duration
	if limit >= 0 && !c.began.IsZero() {
		took = time.Since(c.began).Round(time.Second)
	}
	switch {
	case took > max(limit, Long):
		return Stall{Problem: fmt.Sprintf("%s has not returned for %v and %s", c.name, took, SeemsToHang), Hangs: true}
	case c.failure != nil:
		return Stall{Problem: fmt.Sprintf("%s fails: %v", c.name, c.failure), Err: c.failure}
	case took > max(limit, Quiet):
		return Stall{Problem: fmt.Sprintf("%s has not returned for %v", c.name, took)}
	}
	return Stall{}
}

// Overdue describes the callback that has run for longer than limit. It returns "" if there is none.
func (c *Callbacks) Overdue(limit time.Duration) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.began.IsZero() || time.Since(c.began) <= limit {
		return ""
	}
	return fmt.Sprintf("%s has not returned within %v", c.name, limit)
}

// InTxn returns the name of a participant's callback in a transaction.
func InTxn(callback, txn string) string { return fmt.Sprintf("%s of transaction %q", callback, txn) }
