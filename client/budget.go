// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/record"
)

const (
	// baseAttempt is the time for what an endpoint says about itself.
	baseAttempt = 500 * time.Millisecond
	// answerTime is how long before the end of an attempt a node says at the latest what it knows.
	answerTime = 60 * time.Millisecond
	// bytesPerSecond is the least rate at which a client or a node is expected to work on a state.
	bytesPerSecond = 10 << 20
	// forever is a limit that is never reached, and to which more can be added.
	forever time.Duration = math.MaxInt64 / 4
)

// transferTime is the time that so many bytes may take without a sign of movement.
func transferTime(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / bytesPerSecond
}

// budget returns the context of an operation on so many bytes, which all its calls and attempts share.
func (c *conn) budget(ctx context.Context, bytes int) (context.Context, context.CancelFunc) {
	return budgetOf(ctx, c.timeout(bytes))
}

// budgetOf returns ctx if it is the budget of an operation already, and else a new budget.
func budgetOf(ctx context.Context, limit time.Duration) (*countdown, context.CancelFunc) {
	if outer, ok := ctx.(*countdown); ok {
		return outer, func() {}
	}
	budget := newCountdown(ctx, limit, nil)
	return budget, budget.stop
}

// timeout is the request timeout. A state of several messages gets the time to send it twice on
// top, because an attempt may break.
func (c *conn) timeout(bytes int) time.Duration {
	if bytes > record.MaxInline {
		return c.cfg.RequestTimeout + 2*transferTime(bytes)
	}
	return c.cfg.RequestTimeout
}

// attemptContext returns the context of the attempt under way, which ends with the budget at the
// latest. Each round through the endpoints gives its attempts twice the time.
func (cl *call) attemptContext(budget *countdown) (context.Context, context.CancelFunc) {
	at, left := cl.at, budget.left()
	limit := (cl.tour.patience + cl.slow + transferTime(cl.bytes)) << min(cl.tour.rounds, 6)
	switch {
	case at.alone:
		limit = left
	case cl.stalled:
		// A node acknowledges an upload once in 128 KiB. On a slow line every node seems to stand
		// still, and each attempt that is given up leaves 512 KiB in the way of the next.
		limit = max(limit, left/2)
	}
	limit = min(limit, left)
	if cl.shape == unary {
		return context.WithTimeout(budget.Context, limit)
	}
	deadline, _ := budget.Deadline()
	at.patience = min(limit, time.Until(deadline))
	at.countdown = newCountdown(budget.Context, limit, &at.to.traffic)
	at.countdown.unseen, at.countdown.spare = cl.conn.cfg.RequestTimeout, left-limit
	budget.extend(forever) // the attempt's countdown stands in for it
	if cl.shape == transfers {
		cl.conn.router.transfers.Add(1)
	}
	return at.countdown, func() {
		if cl.shape == transfers {
			cl.conn.router.transfers.Add(-1)
		}
		// Part of the time in motion counts, so that a call ends although each attempt moves before it fails.
		budget.extend(max(at.countdown.moved()-cl.conn.cfg.RequestTimeout/4, 0) - forever)
		at.countdown.stop()
	}
}

// receiving notes that a state of this size has begun to arrive. The call leaves the window, however
// long the rest takes.
func (cl *call) receiving(size int64) {
	cl.place.answered = true
	cl.place.end()
	c := cl.at.countdown
	c.extend(min(transferTime(max(int(size)-cl.bytes, 0)), c.spare))
}

// listening notes that a stream of any length has begun. From then on the attempt ends only with
// the caller's context, or when the node falls silent and there is another.
func (cl *call) listening() {
	at := cl.at
	at.countdown.extend(forever)
	if !at.alone {
		at.unlisten = cl.conn.listen(at.to, at.countdown.stop)
	}
}

// countdown is a context whose time limit can move: the budget of an operation, or the limit of an
// attempt that streams. It starts a timer only when somebody waits for it, which a budget mostly is spared.
type countdown struct {
	context.Context //nolint:containedctx // it is one
	began           time.Time
	// node is the traffic at the endpoint of an attempt; nil for a budget. A stream does not show when
	// the last parts of a save leave the buffers, or that a long message is arriving. So all bytes from
	// the node count as movement too, for the time unseen after a message.
	node   *traffic
	unseen time.Duration
	// spare is how much longer than an attempt its budget lasts.
	spare time.Duration

	mu    sync.Mutex // guards all below
	limit time.Duration
	// stepped is how long after began the newest message moved, plus 1; 0 before the first.
	stepped time.Duration
	err     error
	// The first Done makes these: inner ends with the parent, or by cancel.
	inner  context.Context //nolint:containedctx // it is the countdown's own end
	cancel context.CancelFunc
	timer  *time.Timer
}

// newCountdown returns a context that ends after limit. The caller calls stop.
func newCountdown(parent context.Context, limit time.Duration, node *traffic) *countdown {
	return &countdown{Context: parent, began: time.Now(), limit: min(limit, forever), node: node}
}

// Deadline implements context.Context. An attempt has only its parent's deadline: gRPC sends the
// deadline to the node, which would end a stream that still moves.
func (c *countdown) Deadline() (time.Time, bool) {
	deadline, ok := c.Context.Deadline()
	c.mu.Lock()
	defer c.mu.Unlock()
	if own := c.began.Add(c.limit); c.node == nil && (!ok || own.Before(deadline)) {
		return own, true
	}
	return deadline, ok
}

// Done implements context.Context.
func (c *countdown) Done() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inner == nil {
		c.inner, c.cancel = context.WithCancel(c.Context)
		c.timer = time.AfterFunc(forever, func() { c.extend(0) })
		c.updateLocked()
	}
	return c.inner.Done()
}

// Err implements context.Context.
func (c *countdown) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.updateLocked()
	return c.err
}

// AfterFunc lets derived contexts follow c without a goroutine.
func (c *countdown) AfterFunc(f func()) (stop func() bool) {
	c.Done()
	return context.AfterFunc(c.inner, f)
}

// extend moves the end by d, unless c has ended.
func (c *countdown) extend(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit += d
	c.updateLocked()
}

// stop ends c and frees its timer.
func (c *countdown) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = context.Canceled
	}
	c.updateLocked()
}

// updateLocked ends c if its parent has ended or its time is over, and sets the timer.
func (c *countdown) updateLocked() {
	left := c.leftLocked()
	if c.err == nil {
		if c.err = c.Context.Err(); c.err == nil && left <= 0 {
			c.err = context.DeadlineExceeded
		}
	}
	switch {
	case c.inner == nil:
	case c.err == nil:
		c.timer.Reset(left)
	default:
		c.cancel()
		c.timer.Stop()
	}
}

// left returns the time that remains if nothing moves any more.
func (c *countdown) left() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leftLocked()
}

func (c *countdown) leftLocked() time.Duration {
	moved := c.movedLocked()
	return c.limit - time.Since(c.began) + moved + min(moved/2, maxSilence) // a slow line is also an uneven one
}

// step notes that a message of a state was sent or received.
func (c *countdown) step() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stepped = 1 + time.Since(c.began)
}

// moved returns the time from the beginning of an attempt to its newest movement.
func (c *countdown) moved() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.movedLocked()
}

func (c *countdown) movedLocked() time.Duration {
	if c.stepped == 0 {
		return 0
	}
	stepped := c.stepped - 1
	return max(stepped, min(c.node.lastHeard().Sub(c.began), stepped+c.unseen))
}
