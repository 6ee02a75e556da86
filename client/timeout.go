// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/hawserdb/hawser/client/internal/cpugate"
	"github.com/hawserdb/hawser/internal/codec/record"
)

const (
	// statusTimeout is the timeout for an endpoint to report its own status.
	statusTimeout = 500 * time.Millisecond
	// responseMargin lets an attempt that fails this close to its deadline count as timed out. The
	// margin is needed because nodes give up and respond shortly before an attempt's deadline.
	responseMargin = 60 * time.Millisecond
	// bytesPerSecond is the slowest rate at which a client or a node is expected to process a state.
	bytesPerSecond = 10 << 20
	// forever is a time limit that is never reached. Adding to it does not overflow.
	forever time.Duration = math.MaxInt64 / 4
)

// transferTime returns how long processing the given number of bytes may take without visible
// progress.
func transferTime(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / bytesPerSecond
}

// budget returns the context for an operation on the given number of bytes. All calls and attempts
// of the operation share its time limit.
func (c *conn) budget(ctx context.Context, bytes int) (context.Context, context.CancelFunc) {
	return budgetOf(ctx, c.timeout(bytes))
}

// budgetOf returns a context that limits a whole operation, including its retries, to the given
// duration. If ctx is already such a context, budgetOf returns it unchanged.
func budgetOf(ctx context.Context, limit time.Duration) (*countdown, context.CancelFunc) {
	if outer, ok := ctx.(*countdown); ok {
		return outer, func() {}
	}
	budget := newCountdown(ctx, limit, nil)
	return budget, budget.stop
}

// awaitCPU waits until the caller may hash, compare or compress a state of the given size, or until ctx
// ends. If ctx is a budget, the wait does not count toward its time limit.
func (s *shared) awaitCPU(ctx context.Context, size int) cpugate.Pass {
	budget, isBudget := ctx.(*countdown)
	if !isBudget || size < cpugate.Large {
		return s.contentGate.Enter(ctx, size)
	}
	began := time.Now()
	budget.extend(forever)
	defer func() { budget.extend(time.Since(began) - forever) }()
	return s.contentGate.Enter(budget.Context, size) //nolint:contextcheck // it is the parent of ctx
}

// timeout returns the request timeout. A state that travels in parts gets extra time to be sent
// twice, because an attempt may break.
func (c *conn) timeout(bytes int) time.Duration {
	if bytes > record.MaxInline {
		return c.cfg.RequestTimeout + 2*transferTime(bytes)
	}
	return c.cfg.RequestTimeout
}

// attemptContext returns the context of the current attempt. The attempt never outlasts the budget.
// The time limit of attempts doubles with each round through the endpoints.
func (cl *call) attemptContext(budget *countdown) (context.Context, context.CancelFunc) {
	at, left := cl.at, budget.left()
	limit := (cl.order.timeout + cl.workTime + transferTime(cl.bytes)) << min(cl.order.rounds, 6)
	switch {
	case at.alone:
		limit = left
	case cl.stalled:
		// An earlier upload timed out, so give this attempt at least half of the remaining time. A
		// node acknowledges an upload only every 128 KiB, so on a slow connection every node seems
		// to stall. Each abandoned attempt also leaves 512 KiB in buffers, which delays the next
		// attempt.
		limit = max(limit, left/2)
	}
	limit = min(limit, left)
	if cl.shape == unary {
		return context.WithTimeout(budget.Context, limit)
	}
	deadline, _ := budget.Deadline()
	at.stallTimeout = min(limit, time.Until(deadline))
	at.countdown = newCountdown(budget.Context, limit, &at.endpoint.traffic)
	at.countdown.grace, at.countdown.spare = cl.conn.cfg.RequestTimeout, left-limit
	budget.extend(forever) // suspend the timeout of the whole call; only the attempt's own timeout applies while the state is transferred
	if cl.shape == transfers {
		cl.conn.router.transfers.Add(1)
	}
	return at.countdown, func() {
		if cl.shape == transfers {
			cl.conn.router.transfers.Add(-1)
		}
		// Resume the timeout of the whole call, and extend it by the duration of the transfer minus
		// a quarter of RequestTimeout. The deduction ensures that a call ends even if every attempt
		// makes progress before it fails.
		budget.extend(max(at.countdown.progressTime()-cl.conn.cfg.RequestTimeout/4, 0) - forever)
		at.countdown.stop()
	}
}

// receiving records that a state of the given size has begun to arrive, and extends the attempt's
// time limit accordingly. It also releases the call's permit from the congestion window, because
// the rest of the transfer may take long.
func (cl *call) receiving(size int64) {
	cl.permit.answered = true
	cl.permit.release()
	c := cl.at.countdown
	c.extend(min(transferTime(max(int(size)-cl.bytes, 0)), c.spare))
}

// listening records that a stream without a time limit has begun. The attempt then ends with the
// caller's context. It also ends if the node stops responding and the client has another endpoint.
func (cl *call) listening() {
	at := cl.at
	at.countdown.extend(forever)
	if !at.alone {
		at.unlisten = cl.conn.router.listen(at.endpoint, at.countdown.stop)
	}
}

// countdown is a context whose time limit can be extended. It limits either one streaming attempt,
// or a whole operation with its retries, in which case it is called a budget. It starts a timer
// only when Done is called, so most budgets need no timer.
type countdown struct {
	context.Context //nolint:containedctx // countdown implements context.Context
	began           time.Time
	// node records the bytes received from the node that this attempt calls. It is nil if the
	// countdown limits a whole call instead of one attempt. After the stream's last message, any
	// bytes from the node still count as progress for the duration grace. This is needed because a
	// stream reports nothing while buffers drain or a long message arrives.
	node  *traffic
	grace time.Duration
	// spare is the time that the whole call would have left if this attempt timed out.
	spare time.Duration

	mu    sync.Mutex // guards the fields below
	limit time.Duration
	// lastStep is the time from the start of the countdown to the latest message, plus 1 ns so that
	// 0 can mean that there was no message.
	lastStep time.Duration
	err      error
	// The fields below are nil until Done is first called. The context inner ends when the parent
	// context ends or cancel is called.
	inner  context.Context //nolint:containedctx // provides the channel that Done returns
	cancel context.CancelFunc
	timer  *time.Timer
}

// newCountdown returns a context that ends after limit. The caller calls stop.
func newCountdown(parent context.Context, limit time.Duration, node *traffic) *countdown {
	return &countdown{Context: parent, began: time.Now(), limit: min(limit, forever), node: node}
}

// Deadline implements context.Context. An attempt reports only its parent's deadline, because gRPC
// sends the deadline to the node, and the node would end a stream that still makes progress.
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

// AfterFunc calls f when the countdown ends. Package context uses this method to cancel derived
// contexts without starting a goroutine.
func (c *countdown) AfterFunc(f func()) (stop func() bool) {
	c.Done()
	return context.AfterFunc(c.inner, f)
}

// extend adds d to the time limit. A countdown that has ended stays ended.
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

// left returns the time that remains if the stream makes no further progress.
func (c *countdown) left() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leftLocked()
}

func (c *countdown) leftLocked() time.Duration {
	moved := c.progressTimeLocked()
	return c.limit - time.Since(c.began) + moved + min(moved/2, probeTimeout) // the last term allows longer pauses between messages on a slow connection
}

// step records that a stream has sent or received one of the messages that carry a state, which
// counts as progress.
func (c *countdown) step() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastStep = 1 + time.Since(c.began)
}

// progressTime returns the time from the start of an attempt to its latest progress.
func (c *countdown) progressTime() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.progressTimeLocked()
}

func (c *countdown) progressTimeLocked() time.Duration {
	if c.lastStep == 0 {
		return 0
	}
	stepped := c.lastStep - 1
	return max(stepped, min(c.node.lastProgress().Sub(c.began), stepped+c.grace))
}
