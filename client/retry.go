// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// callState is a state in the life cycle of a call. Each state is one method, which returns the
// next state.
//
//	state     method  when                                             next
//	queued    queue   the window has capacity                          checking
//	                  the budget ends, or a needed connection is gone  ended
//	checking  check   the cluster is known, and the call is allowed    sending
//	                  otherwise                                        failed
//	sending   send    the call succeeds, or the client is closed       ended
//	                  the node rejects it, and the request is amended  queued, for the same node
//	                  the node rejects it, or does not respond         failed
//	failed    decide  the attempt's token has been replaced            queued
//	                  another attempt would be useless or harmful      ended
//	                  this round has an endpoint left to try           queued
//	                  otherwise                                        paused
//	paused    pause   the backoff is over, or the budget ends          queued
//	ended     result  returns nil, a rejection, "outcome unknown" or "not executed"
type callState uint8

const (
	callQueued callState = iota
	callChecking
	callSending
	callFailed
	callPaused
	callEnded
)

// progress holds the outcome of a call's attempts so far.
type progress struct {
	// permit is the call's permit from the congestion [window]. The call holds it from the queued
	// state until the attempt ends.
	permit permit
	// at is the current attempt. It is nil except in the state callSending.
	at *attempt
	// tokenSerial identifies the token of the latest attempt; see [bearer.serial].
	tokenSerial uint64
	// attempts counts the attempts that have ended. pauses counts the backoffs between them.
	attempts, pauses uint32
	// verdict classifies the error of the latest failed attempt.
	verdict errorClass
	// maybeExecuted is set if an attempt may have been executed.
	maybeExecuted bool
	// responded is set if a node has responded to an attempt.
	responded bool
	// busy lists the endpoints whose nodes were answering while their latest attempt timed out.
	busy []*endpoint
	// stalled is set if an attempt to upload a state timed out.
	stalled bool
	// reconnected is set if an attempt failed on a connection that the client has replaced.
	reconnected bool
	// done is set if the call has succeeded.
	done bool
	// unconfirmed is set if the latest error reports that the client may be using the wrong
	// cluster; see [unconfirmedCluster].
	unconfirmed bool
	// final is a rejection that ends the call. last is the most informative error so far.
	final, last error
}

// attempt is one attempt of a call.
type attempt struct {
	endpoint *endpoint
	// alone is set if there is no other endpoint to try.
	alone bool
	// peer has an address once the attempt has reached a connection. gRPC may set the address late.
	peer peer.Peer
	// unfinished is set while a request stream lacks its last message, so the node cannot have
	// executed it.
	unfinished bool
	// hasHeader is set once a stream of responses has delivered its header; see [call.headerArrived].
	hasHeader bool
	// countdown is the time limit of a streaming attempt, and is nil for a unary call. stallTimeout
	// limits the time for which the stream may make no progress.
	countdown    *countdown
	stallTimeout time.Duration
	// unlisten cancels the monitoring of the node that [router.listen] started, and reports whether
	// the node stopped responding. It is nil unless the attempt is a receive-only stream.
	unlisten func() (silenced bool)
}

// sendFunc makes one attempt, and returns the response header. It sends through the call, which
// acts as the connection to one node during the attempt.
type sendFunc func(ctx context.Context) (*hawserv1.Header, error)

// do runs the call through the states of [callState], and returns a Hawser error on failure. If ctx
// is already the time budget of an operation, the call shares that budget. Otherwise do starts a
// new budget.
//
//nolint:contextcheck // the budget derives from ctx
func (cl *call) do(ctx context.Context, f sendFunc) error {
	budget, release := budgetOf(ctx, cl.conn.timeout(cl.bytes))
	defer release()
	defer cl.permit.release()
	cl.progress = progress{maybeExecuted: cl.repeat}
	if cl.repeat {
		cl.attempts = 1
	}
	began := time.Now()
	for state := callQueued; state != callEnded; {
		switch state {
		case callQueued:
			state = cl.queue(budget)
		case callChecking:
			state = cl.check(budget)
		case callSending:
			state = cl.send(budget, f)
		case callFailed:
			state = cl.decide(budget)
		case callPaused:
			state = cl.pause(budget)
		case callEnded:
		}
	}
	err := cl.result(budget)
	if onCall := cl.conn.cfg.OnCall; onCall != nil && !cl.isPoll {
		onCall(Call{Op: cl.op, Key: cl.key, Attempts: int(cl.attempts), Took: time.Since(began), FromCopy: cl.fromCache, Err: err})
	}
	return err
}

// queue waits until the client's congestion window has room for the call. Calls that are large or
// not throttled do not wait.
func (cl *call) queue(ctx context.Context) callState {
	if cl.needsConnection && len(cl.conn.router.connected()) == 0 {
		return callEnded
	}
	err := ctx.Err()
	if err == nil && cl.throttled && cl.bytes <= record.MaxInline {
		cl.permit, err = cl.window().acquire(ctx, cl.bytes)
	}
	if err != nil {
		return callEnded
	}
	return callChecking
}

// window returns the congestion window in which a throttled call waits.
func (cl *call) window() *window {
	if cl.kind == readOnly && !cl.order.leader {
		return cl.conn.staleWindow
	}
	return cl.conn.window
}

// check determines the client's cluster with [conn.discoverCluster]. While the client may be using
// the wrong cluster, check delays any call that would create something.
func (cl *call) check(ctx context.Context) callState {
	cl.tokenSerial = cl.conn.token.serial()
	err := cl.conn.discoverCluster(ctx, int(cl.attempts), cl.aboutNode)
	if err == nil {
		err = cl.checkCreate(ctx)
	}
	if err == nil {
		return callSending
	}
	cl.permit.release()
	cl.attempts++
	cl.verdict = classify(err, false)
	if _, lasts := errors.AsType[*permanentError](err); lasts {
		cl.verdict.retry = hawser.RetryNever
	} else if cl.verdict.retry != hawser.RetryNever {
		cl.verdict.retry = hawser.RetryBackoff // back off instead of trying another endpoint, because the cluster check has already queried all endpoints
	}
	return callFailed
}

// send makes one attempt on the endpoint that the router picks. No other method reports the result
// of an attempt to the congestion window, the router or the endpoint's adaptive timeout.
func (cl *call) send(budget *countdown, f sendFunc) callState {
	c := cl.conn
	defer cl.permit.release()
	e, alone, err := c.router.pick(&cl.order)
	if err != nil {
		cl.last = err
		return callEnded
	}
	at := &attempt{endpoint: e, alone: alone}
	cl.at = at
	began := time.Now()
	header, met, err := cl.exchange(budget, f)
	cl.at = nil
	cl.attempts++
	took := time.Since(began) - cl.workTime - transferTime(cl.bytes) // the node's latency, excluding the time expected for the call's work and data transfer
	silenced := at.unlisten != nil && at.unlisten()
	if err == nil {
		cl.done, cl.permit.answered = true, true
		if cl.shape == unary && !cl.isPoll { // the duration of a stream does not measure the node's latency
			e.timeout.Answered(max(0, took))
		}
		c.updateGeneration(header)
		if !at.hasHeader {
			c.clock.update(header)
		}
		c.router.succeeded(e, header, silenced, cl.order.leader)
		return callEnded
	}

	c.cfg.Logger.Debug("attempt failed", "op", cl.op, "key", cl.key, "endpoint", e.address, "attempt", cl.attempts, "error", err)
	v := classify(err, at.peer.Addr != nil && !at.unfinished)
	code := hawser.CodeOf(v.err)
	cl.maybeExecuted = cl.maybeExecuted || met && v.executed && cl.kind != readOnly
	cl.noteBusy(e, began, met, code == hawser.CodeDeadline || budget.Err() != nil)
	cl.permit.late = code == hawser.CodeOverloaded && !isAgentRateLimit(v.err)
	if took >= cl.order.timeout-responseMargin {
		e.timeout.Missed(cl.order.timeout)
		c.router.timedOut(e)
		cl.permit.late = true
		cl.stalled = cl.stalled || cl.shape == transfers && cl.kind != readOnly && code == hawser.CodeDeadline
	}
	if e.replaced.Err() != nil && !cl.reconnected {
		cl.reconnected = true
		if cl.shape == transfers && cl.kind != readOnly { // the uplink may only be slow, so the retry needs as much time
			budget.extend(min(max(took, 0), c.cfg.RequestTimeout/2))
		}
	}
	switch {
	case v.answered:
		c.router.rejected(e, &cl.order, wire.HintOf(err), code == hawser.CodeUnavailable || code == hawser.CodeOutcomeUnknown)
	case v.retry == hawser.RetryNever, errors.Is(budget.Err(), context.Canceled): // the request is invalid or the caller canceled it, so do not count a failure against the endpoint
		c.router.abandoned(e)
	default:
		c.router.failed(e)
	}

	switch d := c.unconfirmedFor(budget); {
	case d != nil && code == hawser.CodeNotFound && cl.risk.missingIsNew && !c.cfg.Stale:
		v.err, v.retry = cl.unconfirmedError(d), hawser.RetryBackoff
	case v.retry == hawser.RetryNever && cl.amend != nil && cl.amend(v.err):
		cl.order.retryAt(e)
		return callQueued
	case alone && c.router.cluster().IsZero() && isPermanent(err):
		v.retry = hawser.RetryNever
	}
	cl.verdict = v
	return callFailed
}

// noteBusy updates cl.busy after a failed attempt at e that started at began. met is false if the attempt
// sent no request.
func (cl *call) noteBusy(e *endpoint, began time.Time, met, isTimeout bool) {
	received := e.lastReceived()
	isAnswering := received.After(began) || (met && time.Since(received) < 2*probeInterval)
	if isTimeout && !met && !isAnswering {
		return // the attempt may have been too short to learn anything
	}
	cl.busy = slices.DeleteFunc(cl.busy, func(other *endpoint) bool { return other == e })
	if isTimeout && isAnswering {
		cl.busy = append(cl.busy, e)
	}
}

// headerArrived sets the client's clock from the first message of a stream. When the stream ends, the
// time in that header is outdated.
func (cl *call) headerArrived(h *hawserv1.Header) {
	cl.at.hasHeader = true
	cl.conn.clock.update(h)
}

// exchange verifies that the attempt's node belongs to the client's cluster, and then calls f to
// send the request. The request also carries the cluster ID, so that a node of another cluster
// rejects it. The boolean result is false if nothing was sent.
func (cl *call) exchange(budget *countdown, f sendFunc) (h *hawserv1.Header, met bool, err error) {
	c, e := cl.conn, cl.at.endpoint
	ctx, cancel := cl.attemptContext(budget)
	defer cancel()
	request := cl.upload()
	e.count(request, 1)
	defer e.count(request, -1)
	c.expectResponse(e)
	if cl.aboutNode {
		err = e.awaitConnection(ctx)
	} else {
		err = c.verifyEndpoint(ctx, e)
	}
	if err != nil {
		return nil, false, err
	}
	if cl.kind != readOnly && (cl.kind != deduplicated || cl.id.Kind == hawser.RequestDelete || cl.id.Kind == hawser.RequestRollback) {
		ctx = wire.WithInstance(ctx, c.cfg.Instance) // the audit log records the caller's instance name
	}
	ctx = wire.SpendCounted(ctx)
	h, err = f(wire.ForCluster(ctx, c.router.cluster()))
	switch {
	case err == nil:
		e.unanswered.Store(false) // a call within the node's own process does not use the connection
		err = c.checkCluster(e, h)
	case !cl.aboutNode && wire.Detailed(err) && !c.router.isVerified(e):
		// The connection to this endpoint is new, and its cluster has not been verified yet. If the
		// node belongs to another cluster, report that instead of the node's error.
		if verifyErr := c.verifyEndpoint(ctx, e); hawser.CodeOf(wire.FromStatus(verifyErr)) == hawser.CodeWrongCluster {
			err = verifyErr
		}
	}
	return h, true, err
}

// decide chooses whether and when a failed call is retried.
func (cl *call) decide(ctx context.Context) callState {
	v, router := cl.verdict, cl.conn.router
	if cl.conn.token.isOutdated(cl.tokenSerial, v.err) {
		if cl.shape != unary && cl.kind != readOnly { // a node also ends a stream whose request it has executed
			cl.maybeExecuted = true
		}
		return callQueued
	}
	code, isSure := hawser.CodeOf(v.err), router.unconfirmed.Load() == nil
	cl.responded = cl.responded || v.answered
	if code == hawser.CodeOverloaded && cl.shape == listens {
		cl.warnOfRefusedWait(ctx, v.err)
	}
	// Keep the earlier error if the new one is only a timeout. A node's rejection, or the warning
	// that the cluster may be the wrong one, is more informative.
	if cl.last == nil || ctx.Err() == nil && (isSure || !cl.unconfirmed) && code != hawser.CodeDeadline && code != hawser.CodeCanceled {
		cl.last = v.err
	}
	switch _, allForeign := router.foreignEndpoints(); {
	case v.retry == hawser.RetryNever, code == hawser.CodeWrongCluster && allForeign && isSure:
		cl.final = v.err
		return callEnded
	case hawser.ReasonOf(v.err) == hawser.ReasonInboxFull && !wire.WaitsForInbox(ctx):
		cl.final = v.err
		return callEnded
	case ctx.Err() != nil, cl.kind == onlyOnce && cl.maybeExecuted, router.isClosed():
		return callEnded
	case v.retry != hawser.RetryBackoff && router.hasUntried(&cl.order):
		return callQueued
	}
	return callPaused
}

// refusedWaitInterval is the min time between two warnings of a client about refused waits.
const refusedWaitInterval = time.Minute

// warnOfRefusedWait logs that a node has refused a stream. The client retries silently otherwise, and the
// program would only seem to wait.
func (cl *call) warnOfRefusedWait(ctx context.Context, refusal error) {
	now, last := time.Now(), cl.conn.refusedWaitLogged.Load()
	if last != nil && now.Sub(*last) < refusedWaitInterval {
		return
	}
	if !cl.conn.refusedWaitLogged.CompareAndSwap(last, &now) {
		return // another call logs it
	}
	cl.conn.cfg.Logger.WarnContext(ctx, "a node refuses a wait, so events and messages are delayed; retrying", "op", cl.op, "key", cl.key, "error", refusal)
}

// pause waits before the next attempt, longer each time.
func (cl *call) pause(ctx context.Context) callState {
	backOff(ctx, int(cl.pauses), maxCallBackoff)
	cl.pauses++
	return callQueued
}

// result returns the call's final error. A call that may have been executed is never reported as
// failed, and a call that was certainly not executed is never reported as unknown.
func (cl *call) result(ctx context.Context) error {
	if cl.done {
		return nil
	}
	cause := joinCause(ctx.Err(), cl.last)
	switch {
	case cl.final != nil && (!cl.maybeExecuted || cl.isSettled()):
		return cl.final
	case cl.final != nil:
		return cl.unknown(cl.final)
	case cl.maybeExecuted:
		return cl.unknown(cause)
	case cl.conn.router.isClosed():
		return errClosed
	case cl.last == nil || errors.Is(ctx.Err(), context.Canceled):
		return notStarted(cl.op, cl.key, cause)
	}
	code := hawser.CodeOf(cl.last)
	if code.Retry() == hawser.RetryNever || code == hawser.CodeNotLeader {
		code = hawser.CodeUnavailable // no node responded, or no leader did
	}
	msg := fmt.Sprintf("not executed in %d attempts", cl.attempts)
	if foreign, _ := cl.conn.router.foreignEndpoints(); len(foreign) > 0 {
		code = hawser.CodeUnavailable // the endpoints of the client's own cluster do not respond
		msg += "; skipped endpoints of another cluster: " + strings.Join(foreign, ", ")
	} else if cl.hasTimedOutAtNode() {
		cause = fmt.Errorf("%w: %w", wire.ErrSlowNode, cause)
	} else if !cl.responded && code == hawser.CodeUnavailable {
		msg = "no node answers; is the cluster running? The call was " + msg
	}
	return &hawser.Error{Code: code, Op: cl.op, Key: cl.key, Msg: msg, Err: cause}
}

// hasTimedOutAtNode reports whether a node answers, and the call knows no better cause than its timeout.
func (cl *call) hasTimedOutAtNode() bool {
	if cl.responded { // a node can report the timeout itself
		return hawser.CodeOf(cl.last) == hawser.CodeDeadline && hawser.ReasonOf(cl.last) == ""
	}
	return len(cl.busy) > 0
}

// isSettled reports whether the call's final error is definite, even though an earlier attempt had
// an unknown outcome.
func (cl *call) isSettled() bool {
	return cl.kind == deduplicated && wire.Settles(cl.id.Kind, cl.final) ||
		slices.ContainsFunc(cl.settledBy, func(err error) bool { return errors.Is(cl.final, err) }) ||
		cl.repeat && errors.Is(cl.final, hawser.ErrRequestExpired)
}

// unknown returns the error of a call that may have been executed.
func (cl *call) unknown(cause error) error {
	if hawser.CodeOf(cause) == hawser.CodeConflict {
		cause = errors.New(cause.Error()) // keep only the text, so that errors.Is does not match a conflict for an unknown outcome
	}
	if cl.kind == deduplicated {
		return &hawser.UnknownOutcomeError{RequestID: cl.id, Err: cause}
	}
	advice := "check the member list before you retry"
	if cl.kind == idempotent {
		advice = "it is safe to retry"
	}
	return &hawser.Error{Code: hawser.CodeOutcomeUnknown, Op: cl.op, Key: cl.key, Msg: "the call may have been executed; " + advice, Err: cause}
}

// errorClass is the classification of one attempt's error.
type errorClass struct {
	err error
	// executed is set if the attempt, or a node's forwarded copy of it, may have been executed or
	// may still be.
	executed bool
	retry    hawser.Retry
	// answered is set if the error came from a node rather than from the transport.
	answered bool
}

// classify classifies the error of an attempt. sent is false if the request never reached a
// connection.
func classify(err error, sent bool) errorClass {
	v := errorClass{err: wire.FromStatus(err), answered: wire.Detailed(err), executed: wire.HasUnknownOutcome(err)}
	code, transport := hawser.CodeOf(v.err), status.Code(err)
	switch {
	case v.answered && (code == hawser.CodeOutcomeUnknown || code == hawser.CodeInternal): // the node may have executed the call before the internal error occurred
		v.retry, v.executed = code.Retry(), true
	case v.answered && (code == hawser.CodeDeadline || code == hawser.CodeCanceled): // only this attempt timed out, so the call may be retried
		v.retry = hawser.RetryBackoff
	case v.answered:
		v.retry = code.Retry()
	case transport == codes.Unimplemented, transport == codes.Unauthenticated, transport == codes.PermissionDenied, transport == codes.InvalidArgument:
		v.retry = hawser.RetryNever // gRPC rejected the call before any handler ran
	case transport == codes.ResourceExhausted: // usually a message size limit, which a retry would hit too
		v.retry, v.executed = hawser.RetryNever, sent
	default:
		v.retry, v.executed = hawser.RetrySameID, sent
	}
	return v
}

// isPermanent reports whether err persists until a certificate or a setting changes, so that
// retries are useless. It matches the error's text, because gRPC preserves nothing else of such
// errors.
//
// An immediately closed connection does not count as permanent. It may mean that the node requires
// TLS, but a proxy also closes connections while its node is starting.
func isPermanent(err error) bool {
	text := err.Error()
	if !strings.Contains(text, "connection error: ") {
		return false
	}
	return strings.Contains(text, "x509: ") || strings.Contains(text, "first record does not look like a TLS handshake")
}

// permanentError reports that the client could not discover its cluster, because every endpoint
// failed with a permanent connection error.
type permanentError struct{ error }

// Unwrap returns the error of one endpoint.
func (l *permanentError) Unwrap() error { return l.error }

// notStarted returns the error for a call that ended before it sent any request that a node could
// execute.
func notStarted(op, key string, cause error) error {
	code := hawser.CodeCanceled
	if errors.Is(cause, context.DeadlineExceeded) {
		code = hawser.CodeDeadline
	}
	return &hawser.Error{Code: code, Op: op, Key: key, Msg: "nothing was executed", Err: cause}
}

// joinCause returns an error that matches both end and last. Either may be nil.
func joinCause(end, last error) error {
	switch {
	case end == nil:
		return last
	case last == nil || errors.Is(last, end):
		return end
	default:
		return fmt.Errorf("%w; last attempt: %w", end, last)
	}
}

// The pause before a retry doubles from firstBackoff. It grows up to maxCallBackoff between the attempts
// of a call, and up to maxWorkBackoff for the work of a transaction's participant.
const (
	firstBackoff   = 25 * time.Millisecond
	maxCallBackoff = 400 * time.Millisecond
	maxWorkBackoff = time.Second
)

// backOff sleeps before a retry. The delay doubles with each retry, up to maxDelay, and has a
// jitter of 25%.
func backOff(ctx context.Context, retries int, maxDelay time.Duration) {
	d := min(firstBackoff<<min(retries, 10), maxDelay)
	async.Sleep(ctx, d*3/4+rand.N(d/2))
}

// retry calls f with backoff until f succeeds, ctx ends, or retryable returns false for f's error.
func retry(ctx context.Context, retryable func(error) bool, f func() error) error {
	for pauses := 0; ctx.Err() == nil; pauses++ {
		if err := f(); err == nil || ctx.Err() == nil && !retryable(err) {
			return err
		}
		backOff(ctx, pauses, maxWorkBackoff)
	}
	return context.Cause(ctx)
}
