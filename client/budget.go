// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"math"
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
)

// budget bounds a call of so many bytes by its timeout, unless ctx ends earlier.
func (c *conn) budget(ctx context.Context, bytes int) (context.Context, context.CancelFunc) {
	if bytes > record.MaxInline {
		return c.movingBudget(ctx, bytes)
	}
	return atMost(ctx, c.timeout(bytes))
}

// movingBudget is budget for a call that may stream a state. Time in which the state moves does not count.
func (c *conn) movingBudget(ctx context.Context, bytes int) (context.Context, context.CancelFunc) {
	budget := newCountdown(ctx, c.timeout(bytes), nil)
	return budget, budget.stop
}

// atMost is context.WithTimeout, without a context of its own where ctx ends earlier anyway.
func atMost(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if timeLeft(ctx) <= limit {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, limit)
}

// forever is a limit that is never reached, and to which more can be added.
const forever time.Duration = math.MaxInt64 / 2

// timeLeft returns how long ctx lasts if nothing moves.
func timeLeft(ctx context.Context) time.Duration {
	left := forever
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	if budget, ok := ctx.(*countdown); ok {
		left = min(left, budget.left())
	}
	return left
}

// timeout is the request timeout. A call that takes more than one message gets the time to send
// its bytes twice on top, because an attempt may break.
func (c *conn) timeout(bytes int) time.Duration {
	if bytes > record.MaxInline {
		return c.cfg.RequestTimeout + 2*transfer(bytes)
	}
	return c.cfg.RequestTimeout
}

// attemptContext bounds one attempt at e, unless there is nowhere else to go. Each
// round through the endpoints gives its attempts twice the time.
func (r *run) attemptContext(ctx, within context.Context, e *endpoint, alone bool) (context.Context, context.CancelFunc) {
	limit := (r.tour.patience + r.slow + transfer(r.bytes)) << min(r.tour.rounds, 6)
	if alone {
		limit = forever
	}
	budget, moves := within.(*countdown)
	switch {
	case r.streams:
		return r.streamContext(ctx, within, e, limit)
	case moves:
		return context.WithTimeout(within, min(limit, budget.left())) // the node learns the deadline
	case alone:
		return context.WithCancel(within)
	}
	return context.WithTimeout(within, limit)
}

// streamContext bounds an attempt that streams. The attempt ends when nothing has moved for limit,
// or with within. Once an answer has begun that may take any time, only ctx ends it.
func (r *run) streamContext(ctx, within context.Context, e *endpoint, limit time.Duration) (context.Context, context.CancelFunc) {
	m := &motion{began: time.Now(), node: &e.traffic, unseen: r.conn.cfg.RequestTimeout}
	attempt := newCountdown(ctx, limit, m)
	r.at.motion, r.at.limit = m, min(limit, timeLeft(within))
	detach := func() bool { return false }
	budget, moves := within.(*countdown) // then it is ctx
	if moves {
		budget.follow(m)
		r.conn.router.transfers.Add(1)
	} else {
		detach = context.AfterFunc(within, attempt.stop)
	}
	r.at.begun = func(size int64) {
		if size >= 0 {
			attempt.extend(transfer(max(int(size)-r.bytes, 0)))
			return
		}
		detach()
		attempt.extend(forever - limit)
	}
	return attempt, func() {
		detach()
		attempt.stop()
		if moves {
			r.conn.router.transfers.Add(-1)
			budget.unfollow(r.conn.cfg.RequestTimeout / 4)
		}
	}
}

// transfer is the time that so many bytes may take without a sign of movement.
func transfer(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / bytesPerSecond
}
