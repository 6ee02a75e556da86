// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// forwardRate is the least rate at which a request is expected to reach the leader.
	forwardRate = 10 << 20
	// routeBudget bounds all attempts together: long enough for an election,
	// short enough that a client with other endpoints tries one of them.
	routeBudget = 4 * time.Second
	// responseMargin is left for the answer when the caller's time ends first.
	responseMargin = 50 * time.Millisecond
	// retryInterval is the mean pause between attempts.
	retryInterval = 20 * time.Millisecond
)

// leaderCall is one call that must run at the leader.
type leaderCall[T proto.Message] struct {
	// request came from the caller, and goes to another node as it is.
	request proto.Message
	// ids are those in it. They count the attempts, from the caller's own count.
	ids []*hawserv1.RequestID
	// local runs it here.
	local func(ctx context.Context, attempt uint32) (T, error)
	// stream makes the call of a stream at another node; nil for all other calls.
	stream func(ctx context.Context, conn *grpc.ClientConn) (T, error)
	// size is the number of bytes for which one attempt has time; 0 is that of the request.
	size int
	// kind is set if the machine knows a repetition by its id, so that a refusal
	// of it also tells of the attempts before; see wire.Settles.
	kind hawser.RequestKind
	// settles tells what kind does of a call without one; nil for nothing.
	settles func(err error) bool
	// budget bounds all attempts; 0 is routeBudget.
	budget time.Duration
	// once: a second execution would not be harmless, and is not recognised.
	once bool
	// unknown makes the error for an outcome that stayed unknown.
	unknown func(cause error) error
}

// route takes c to the leader, wherever that is, and repeats it while that
// may help and cannot harm: with the same request id, so that the machine
// executes it once. It reports an outcome that stayed open as unknown.
func route[T proto.Message](ctx context.Context, b *Backend, c leaderCall[T]) (T, error) {
	var zero T
	ctx, cancel := withBudget(ctx, cmp.Or(c.budget, routeBudget))
	defer cancel()
	uncertain := false // an attempt may have been executed
	attempt := uint32(0)
	if len(c.ids) > 0 {
		attempt = c.ids[0].GetAttempt()
	}
	for {
		result, err := tryOnce(ctx, b, c, attempt)
		if err == nil {
			return result, nil
		}
		retry, mayHaveRun := mayRetry(err)
		uncertain = uncertain || mayHaveRun
		if mayHaveRun {
			attempt++
		}
		unsafeToRetry := uncertain && c.once
		if retry && !unsafeToRetry && !isForwarded(ctx) && pause(ctx) == nil {
			continue
		}
		switch {
		case !uncertain || c.kind != 0 && wire.Settles(c.kind, err) || c.settles != nil && c.settles(err):
			return zero, err
		case hawser.CodeOf(err) == hawser.CodeKeyframeNeeded:
			return zero, keyframeNeededError(c.unknown(err))
		}
		return zero, c.unknown(err)
	}
}

// request is one that the machine knows by its id.
type request interface {
	proto.Message
	GetRequest() *hawserv1.RequestID
}

// routeWithID takes the command of r, whose id is id, to the leader. Each attempt makes its own command.
func routeWithID[T proto.Message](
	ctx context.Context, b *Backend, r request, id hawser.RequestID, command func(history.Request) fsm.Command, answer func(*hawserv1.Header, fsm.Result) T,
) (T, error) {
	return route(ctx, b, leaderCall[T]{
		request: r, ids: []*hawserv1.RequestID{r.GetRequest()}, kind: id.Kind, unknown: unknownOutcome(id),
		local: func(ctx context.Context, attempt uint32) (none T, _ error) {
			result, err := b.submit(ctx, command(requestOf(id, attempt)))
			if err != nil {
				return none, err
			}
			return answer(b.headerAfter(result), result), nil
		},
	})
}

// command is a command for the leader that is harmless to repeat: it names what
// is to be so, or the machine recognises it when it comes again.
type command[T proto.Message] struct {
	// request is as in leaderCall; op and key name it in errors.
	request proto.Message
	op, key string
	fsm.Command
	// before runs at the leader, ahead of the command; it may be nil.
	before func(*Backend)
	// older returns what to propose instead while the cluster is below the command's feature
	// level; nil refuses the command until then.
	older  func() (fsm.Command, error)
	answer func(*hawserv1.Header, fsm.Result) T
	// settles is as in leaderCall.
	settles func(err error) bool
	// advice is for callers while nobody knows whether it was executed; "" is harmless.
	advice string
	// duringImport takes the command also while an archive is being restored.
	duringImport bool
}

// execute takes the command of r to the leader, without anything special.
func execute[T proto.Message](
	ctx context.Context, s *Service, r proto.Message, op, key string, c fsm.Command, answer func(*hawserv1.Header, fsm.Result) T,
) (T, error) {
	return routeCommand(ctx, s, command[T]{request: r, op: op, key: key, Command: c, answer: answer})
}

// routeCommand takes c to the leader.
func routeCommand[T proto.Message](ctx context.Context, s *Service, c command[T]) (T, error) {
	var none T
	open := s.open
	if c.duringImport {
		open = s.ready
	}
	b, err := open()
	if err != nil {
		return none, err
	}
	return route(audit.SourceFor(ctx, c.Command), b, leaderCall[T]{
		request: c.request, settles: c.settles,
		local: func(ctx context.Context, _ uint32) (T, error) {
			if c.before != nil {
				c.before(b)
			}
			proposed, err := c.atLevel(ctx, b)
			if err != nil {
				return none, err
			}
			result, err := b.submit(ctx, proposed)
			if err != nil {
				return none, err
			}
			return c.answer(b.headerAfter(result), result), nil
		},
		unknown: outcomeUnknown(c.op, c.key, cmp.Or(c.advice, harmless)),
	})
}

// harmless is the advice for a call that names the state that it wants.
const harmless = "it may have been executed; repeating it is harmless"

// outcomeUnknown returns leaderCall.unknown for a call without a request id.
func outcomeUnknown(op, key, advice string) func(error) error {
	return func(cause error) error {
		return &hawser.Error{Code: hawser.CodeOutcomeUnknown, Op: op, Key: key, Msg: advice, Err: cause}
	}
}

// atLevel returns the command to propose at the cluster's feature level.
func (c command[T]) atLevel(ctx context.Context, b *Backend) (fsm.Command, error) {
	isKnown := func() bool { return c.older == nil || b.Machine.Info().Level >= fsm.LevelOf(c.Command) }
	if isKnown() {
		return c.Command, nil
	}
	// A leader that has just started may not have applied the entry that raised the level.
	if err := b.Reads.Wait(ctx); err != nil || isKnown() {
		return c.Command, err
	}
	return c.older()
}

// keyframeNeededError is the answer to a delta that cannot follow the head when an
// earlier attempt may yet be executed. It is no answer to what became of that;
// but with the same request id the whole state is saved once, whatever did. The
// caller sees by the unknown outcome in it that it is not the first attempt.
func keyframeNeededError(unknown error) error {
	return &hawser.Error{
		Code: hawser.CodeKeyframeNeeded, Op: "save", Msg: "an earlier attempt may still be executed: save the whole state with the same request id", Err: unknown,
	}
}

// withBudget bounds the routing of a call. It ends a little before the
// caller's own deadline, so that the caller learns what is known: that
// nothing was executed, mostly.
func withBudget(ctx context.Context, budget time.Duration) (context.Context, context.CancelFunc) {
	end := time.Now().Add(budget)
	if deadline, ok := ctx.Deadline(); ok && deadline.Add(-responseMargin).Before(end) {
		end = deadline.Add(-responseMargin)
	}
	return context.WithDeadline(ctx, end)
}

// tryOnce makes one attempt, here or at the leader.
func tryOnce[T proto.Message](ctx context.Context, b *Backend, c leaderCall[T], attempt uint32) (T, error) {
	var zero T
	leader := b.Leader().ID
	switch {
	case leader == b.Self:
		return c.local(ctx, attempt)
	case isForwarded(ctx):
		return zero, &hawser.Error{Code: hawser.CodeNotLeader}
	case leader == "":
		return zero, &hawser.Error{Code: hawser.CodeUnavailable, Msg: "the cluster has no leader at the moment"}
	}
	conn, err := b.Conn(leader)
	if err != nil {
		return zero, &hawser.Error{Code: hawser.CodeUnavailable, Op: "forward to leader", Key: leader, Err: err}
	}
	for _, id := range c.ids {
		id.Attempt = attempt
	}
	size := cmp.Or(c.size, proto.Size(c.request))
	timeout, began := b.leaderTimeouts.timeoutFor(leader), time.Now()
	limit := min(timeout.Limit(), maxForward) + time.Duration(size)*time.Second/forwardRate
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var result T
	if c.stream != nil {
		result, err = c.stream(ctx, conn)
	} else {
		method, _ := grpc.Method(ctx)
		result = zero.ProtoReflect().New().Interface().(T) // of the same type
		err = conn.Invoke(ctx, method, c.request, result)
	}
	switch took := time.Since(began); {
	case err == nil && c.stream == nil:
		timeout.Answered(took)
	case err != nil && took >= limit: // not when the caller had less time
		timeout.Missed(limit)
	}
	if err != nil {
		return zero, fromLeader(err)
	}
	return answeredBy(b.Self, result), nil
}

// answeredBy returns an answer of the leader with the name of the node that passes it on.
// Otherwise its caller would take this node for the leader, and send it all that follows.
func answeredBy[T any](node string, answer T) T {
	if a, ok := any(answer).(interface{ GetHeader() *hawserv1.Header }); ok && a.GetHeader() != nil {
		a.GetHeader().Node = node
	}
	return answer
}

// mayRetry says whether another attempt makes sense and whether the failed one
// may have been executed.
func mayRetry(err error) (retry, mayHaveRun bool) {
	code := hawser.CodeOf(err)
	switch code.Retry() {
	case hawser.RetrySameID:
		return true, true
	case hawser.RetryElsewhere:
		return true, false
	case hawser.RetryBackoff:
		// A full queue is for the client to wait for, not for a queue here.
		return code == hawser.CodeUnavailable, false
	case hawser.RetryNever:
	}
	return false, false
}

// fromLeader translates the error of a forwarded call. Only what Hawser's own
// code said is certain; after a failure of the transport the call may have
// been executed. A leader that is too old to know the call has not executed it.
func fromLeader(err error) error {
	if err == nil || wire.Detailed(err) || status.Code(err) == codes.Unimplemented {
		return wire.FromStatus(err)
	}
	return &hawser.Error{Code: hawser.CodeOutcomeUnknown, Op: "forward to leader", Err: wire.FromStatus(err)}
}

// pause waits a moment, or until ctx ends.
func pause(ctx context.Context) error {
	async.Sleep(ctx, retryInterval/2+rand.N(retryInterval))
	return ctx.Err()
}
