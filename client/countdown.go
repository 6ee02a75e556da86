// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// motion tells how long the state of one attempt has kept moving. It is safe for concurrent use.
type motion struct {
	began time.Time
	// stepped is how long after began the newest message moved, plus 1; 0 before the first.
	stepped atomic.Int64
	// The stream does not show when the last parts of a save leave the buffers, or that a long
	// message is arriving. So all bytes from the node count too, for the time unseen after a message.
	node   *traffic
	unseen time.Duration
}

// step notes that a message was sent or received.
func (m *motion) step() { m.stepped.Store(1 + int64(time.Since(m.began))) }

// lasted returns the time from the beginning of the attempt to its newest movement; 0 for nil.
func (m *motion) lasted() time.Duration {
	if m == nil || m.stepped.Load() == 0 {
		return 0
	}
	stepped := time.Duration(m.stepped.Load() - 1)
	return max(stepped, min(m.node.lastHeard().Sub(m.began), stepped+m.unseen))
}

// countdown is a context with a time limit that stands still while a state moves. Deadline is the
// parent's, because gRPC sends it to the node, which would end the call then.
type countdown struct {
	context.Context                 //nolint:containedctx // it is one
	inner           context.Context //nolint:containedctx // ends with the parent, or by cancel
	cancel          context.CancelCauseFunc

	mu     sync.Mutex // guards what follows
	end    time.Time
	motion *motion // of the attempt under way, or nil
	timer  *time.Timer
}

var errRanOut = errors.New("the time is over")

// newCountdown returns a context that ends after limit, and later by as long as m lasts. m may be
// nil. The caller calls stop.
func newCountdown(parent context.Context, limit time.Duration, m *motion) *countdown {
	c := &countdown{Context: parent, end: time.Now().Add(limit), motion: m}
	c.inner, c.cancel = context.WithCancelCause(parent)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer = time.AfterFunc(limit, c.check)
	return c
}

// Done implements context.Context.
func (c *countdown) Done() <-chan struct{} { return c.inner.Done() }

// Err implements context.Context.
func (c *countdown) Err() error {
	err := c.inner.Err()
	if err != nil && errors.Is(context.Cause(c.inner), errRanOut) {
		return context.DeadlineExceeded
	}
	return err
}

// AfterFunc lets derived contexts follow c without a goroutine.
func (c *countdown) AfterFunc(f func()) (stop func() bool) { return context.AfterFunc(c.inner, f) }

// stop ends c and frees its timer.
func (c *countdown) stop() {
	c.cancel(nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer.Stop()
}

// check ends c if its time is over, and else sets the timer again.
func (c *countdown) check() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if left := c.leftLocked(); left <= 0 {
		c.cancel(errRanOut)
	} else if c.inner.Err() == nil {
		c.timer.Reset(left)
	}
}

// left returns the time that remains if nothing moves any more.
func (c *countdown) left() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leftLocked()
}

func (c *countdown) leftLocked() time.Duration {
	lasted := c.motion.lasted()
	return time.Until(c.end) + lasted + min(lasted/2, maxSilence) // a slow line is also an uneven one
}

// extend moves the end by d.
func (c *countdown) extend(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.end = c.end.Add(d)
}

// follow has c stand still while m moves.
func (c *countdown) follow(m *motion) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.motion = m
}

// unfollow ends follow. Up to cost of the time in motion counts after all, so that a call ends
// although each of its attempts moves before it fails.
func (c *countdown) unfollow(cost time.Duration) {
	c.mu.Lock()
	c.end, c.motion = c.end.Add(max(c.motion.lasted()-cost, 0)), nil
	c.mu.Unlock()
	c.check()
}
