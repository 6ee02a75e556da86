// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"time"

	"github.com/failsafe-go/failsafe-go"
	"github.com/failsafe-go/failsafe-go/retrypolicy"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/harmless"
	"github.com/hawserdb/hawser/internal/record"
	"github.com/hawserdb/hawser/internal/wire"
)

// next says how a call goes on after an attempt.
type next uint8

const (
	stop next = iota
	// retryNow at an endpoint that was not tried yet.
	retryNow
	// retryLater, after a backoff.
	retryLater
)

const firstBackoff = 25 * time.Millisecond

var (
	// callPace is the pace of calls, workPace that of what a transaction's participant does.
	callPace = newPace(400 * time.Millisecond)
	workPace = newPace(time.Second)

	// errNow and errLater tell the policy how to go on. The caller keeps what really happened.
	errNow   = errors.New("again now")
	errLater = errors.New("again later")
)

// newPace returns a policy whose backoff doubles up to the longest. How long a call goes on is
// the business of its context.
func newPace(longest time.Duration) retrypolicy.RetryPolicy[any] {
	return retrypolicy.NewBuilder[any]().
		HandleErrors(errNow, errLater).
		WithMaxRetries(-1).
		WithBackoff(firstBackoff, longest).
		WithJitterFactor(0.25).
		WithDelayFunc(func(e failsafe.ExecutionAttempt[any]) time.Duration {
			if errors.Is(e.LastError(), errNow) {
				return 0
			}
			return -1 // the backoff
		}).
		ReturnLastFailure().
		Build()
}

// retry runs attempt until it says stop, or ctx ends. The policy is for what follows the first
// one, which is mostly the last.
func retry(ctx context.Context, pace retrypolicy.RetryPolicy[any], attempt func() next) {
	if ctx.Err() != nil {
		return
	}
	first := attempt()
	if first == stop {
		return
	}
	_ = failsafe.With(pace).WithContext(ctx).Run(func() error {
		again := first
		if first = stop; again == stop && ctx.Err() == nil {
			again = attempt()
		}
		switch again {
		case retryNow:
			return errNow
		case retryLater:
			return errLater
		case stop:
		}
		return nil
	})
}

// insist calls f until it succeeds, ctx ends, or an error is not worth another attempt.
func insist(ctx context.Context, worth func(error) bool, f func() error) error {
	err := ctx.Err()
	retry(ctx, workPace, func() next {
		if err = f(); err != nil && ctx.Err() == nil && worth(err) {
			return retryLater
		}
		return stop
	})
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// pauseFor waits, or returns the error of ctx if that ends before.
func pauseFor(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
		return nil
	}
}

// run is a call under way.
type run struct {
	*call
	send sendFunc
	tour tour
	// attempts counts those begun.
	attempts uint32
	// open: an attempt may have been executed.
	open bool
	done bool
	// doubted: last is about the cluster, which says more than what comes after it.
	doubted bool
	// final is the answer that ends the call, last the newest error.
	final error
	last  error
}

// sendFunc is one attempt: it sends over the call, which is the connection to one node
// meanwhile, and returns the header of the answer.
type sendFunc func(ctx context.Context) (*hawserv1.Header, error)

// do calls send until the call is answered, within the request timeout. The error is a Hawser
// error.
func (cl *call) do(ctx context.Context, send sendFunc) error {
	within, cancel := atMost(ctx, cl.conn.timeout(max(cl.bytes, cl.most))+cl.longer)
	defer cancel()
	return cl.run(ctx, within, &tour{leader: cl.leader}, send)
}

// run calls send until the call is answered. It begins where t is, and leaves t where it ends.
// within bounds it, except for an answer of any length that has begun, which only ctx ends.
func (cl *call) run(ctx, within context.Context, t *tour, send sendFunc) error {
	r := &run{call: cl, send: send, tour: *t, open: cl.repeat}
	if cl.repeat {
		r.attempts = 1
	}
	began := time.Now()
	retry(within, callPace, func() next { return r.attempt(ctx, within) })
	*t, cl.attempts = r.tour, r.attempts
	err := r.result(within)
	if cl.conn.cfg.OnCall != nil {
		r.tell(began, err)
	}
	return err
}

// attempt sends the call once and says how to go on.
func (r *run) attempt(ctx, within context.Context) next {
	r.tour.leader = r.tour.leader && (r.write || !r.conn.cfg.Stale)
	var place stay
	if r.bytes <= record.MaxInline && r.queues {
		var err error
		if place, err = r.conn.window.enter(within, r.bytes); err != nil {
			return stop // within has ended
		}
		defer place.end()
	}
	err := r.conn.contact(within, int(r.attempts), r.node)
	if err == nil {
		err = r.checkNew(within)
	}
	if err != nil {
		r.attempts++
		v := judge(err, false)
		if _, lasts := errors.AsType[*lastingError](err); lasts {
			v.retry = hawser.RetryNever
		} else if v.retry != hawser.RetryNever {
			v.retry = hawser.RetryBackoff // all were asked
		}
		return r.next(within, v)
	}
	e, alone, err := r.conn.router.pick(&r.tour)
	if err != nil {
		r.last = err
		return stop
	}
	var node peer.Peer
	r.at = &attempt{to: e.conn, number: r.attempts, peer: grpc.Peer(&node)}
	defer func() { r.at = nil }()
	attemptCtx, cancel := r.attemptContext(ctx, within, e, alone)
	defer cancel()
	if begun := r.at.begun; begun != nil {
		r.at.begun = func(size int64) {
			place.answered = true
			place.end() // however long the answer is
			begun(size)
		}
	}
	var silenced func() bool
	if r.streams && !alone {
		silenced = r.conn.listen(e, r.at, cancel) //nolint:contextcheck // who asks the node serves all streams
	}
	began := time.Now()
	header, met, err := r.exchange(attemptCtx, e)
	r.attempts++
	place.answered, place.late = err == nil, r.learn(e, time.Since(began), err)
	if err == nil {
		r.done = true
		r.conn.learn(header)
		r.conn.clock.learn(header)
		r.conn.router.succeeded(e, header)
		if silenced != nil && silenced() {
			r.conn.router.silent(e)
		}
		return stop
	}
	r.conn.cfg.Logger.Debug("attempt failed", "op", r.op, "key", r.key,
		"endpoint", e.address, "attempt", r.attempts, "error", err)
	sent := node.Addr != nil
	if unended, ok := errors.AsType[*unendedError](err); ok {
		sent, err = false, unended.err
	}
	v := judge(err, sent)
	r.note(within, e, v, err)
	r.open = r.open || met && v.executed && r.write
	if d := r.conn.router.doubt.Load(); d != nil && r.finds && !r.conn.cfg.Stale && !harmless.Is(ctx) && hawser.CodeOf(v.err) == hawser.CodeNotFound {
		v.err, v.retry = r.doubt(d), hawser.RetryBackoff
	}
	if v.retry == hawser.RetryNever && r.amend != nil && r.amend(v.err) {
		r.conn.router.again(e, &r.tour)
		return retryNow
	}
	if alone && r.conn.router.cluster().IsZero() && isLasting(err) {
		v.retry = hawser.RetryNever
	}
	return r.next(within, v)
}

// learn takes note of how long e took for an answer, and reports whether it was too busy for one.
// The time that the call itself needs is taken off. For a stream it is not known, so its answers
// teach nothing.
func (r *run) learn(e *endpoint, took time.Duration, err error) (late bool) {
	took -= r.slow + transfer(r.bytes)
	switch {
	case err == nil && !r.streams:
		e.patience.Answered(max(0, took))
	case err != nil && took >= r.tour.patience-answerTime:
		e.patience.Missed(r.tour.patience)
		return true
	}
	return err != nil && hawser.CodeOf(wire.FromStatus(err)) == hawser.CodeOverloaded
}

// exchange sends the call to the node at e if that belongs to the client's cluster, whose
// id goes with it: a node of another one refuses it. Unless met, nothing was sent.
func (r *run) exchange(ctx context.Context, e *endpoint) (h *hawserv1.Header, met bool, err error) {
	if !r.node {
		if err := r.conn.meet(ctx, e); err != nil {
			return nil, false, err
		}
	}
	if r.names() {
		ctx = wire.WithInstance(ctx, r.conn.cfg.Instance)
	}
	h, err = r.send(wire.ForCluster(ctx, r.conn.router.cluster()))
	switch {
	case err == nil:
		err = r.conn.admit(e, h)
	case !r.node && wire.Detailed(err) && !r.conn.router.met(e):
		// Over a new connection, maybe of another cluster's node: its refusal would not count.
		if stranger := r.conn.meet(ctx, e); hawser.CodeOf(wire.FromStatus(stranger)) == hawser.CodeWrongCluster {
			err = stranger
		}
	}
	return h, true, err
}

// names reports whether the audit trail may want to know the instance that makes the call.
func (r *run) names() bool {
	return r.write && (r.id == nil || r.id.Kind == hawser.RequestDelete || r.id.Kind == hawser.RequestRollback)
}

// note tells the router what happened at e. That a caller has lost interest is
// not the endpoint's failure.
func (r *run) note(within context.Context, e *endpoint, v verdict, err error) {
	router := r.conn.router
	switch {
	case !v.answered && errors.Is(within.Err(), context.Canceled):
		router.answered(e, &r.tour, wire.Leader{}, false)
	case v.answered:
		code := hawser.CodeOf(v.err)
		router.answered(e, &r.tour, wire.HintOf(err), code == hawser.CodeUnavailable || code == hawser.CodeOutcomeUnknown)
	case v.retry == hawser.RetryNever:
		router.answered(e, &r.tour, wire.Leader{}, false)
	default:
		router.failed(e)
	}
}

// next takes note of a verdict and says how to go on.
func (r *run) next(ctx context.Context, v verdict) next {
	// That time ran out says less than what was answered before.
	code := hawser.CodeOf(v.err)
	isSure := r.conn.router.doubt.Load() == nil
	if r.last == nil || ctx.Err() == nil && (isSure || !r.doubted) && code != hawser.CodeDeadline && code != hawser.CodeCanceled {
		r.last = v.err
	}
	_, nowhere := r.conn.router.strangers()
	switch {
	case v.retry == hawser.RetryNever, code == hawser.CodeWrongCluster && nowhere && isSure:
		r.final = v.err
		return stop
	case ctx.Err() != nil, r.once && r.open, r.conn.router.isClosed():
		return stop
	case v.retry != hawser.RetryBackoff && r.conn.router.more(&r.tour):
		return retryNow
	default:
		return retryLater
	}
}
