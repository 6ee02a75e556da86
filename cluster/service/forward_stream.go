// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// awaitLeader returns the leader's ID, waiting for an election if necessary. It returns before the
// caller's timeout.
func (b *Backend) awaitLeader(ctx context.Context) (string, error) {
	ctx, cancel := withBudget(ctx, wire.IdleTimeout(ctx, routeBudget+responseMargin)-responseMargin)
	defer cancel()
	for {
		if leader := b.Leader().ID; leader != "" {
			return leader, nil
		}
		if pause(ctx) != nil {
			return "", &hawser.Error{Code: hawser.CodeUnavailable, Reason: hawser.ReasonNoLeader, Msg: "the cluster has no leader at the moment"}
		}
	}
}

// toLeader returns a connection for relaying a stream to the leader, or nil if this node is the
// leader. It does not relay a stream that was already forwarded.
func (b *Backend) toLeader(ctx context.Context) (*grpc.ClientConn, error) {
	leader, err := b.awaitLeader(ctx)
	switch {
	case err != nil:
		return nil, err
	case leader == b.Self:
		return nil, nil //nolint:nilnil // nil means this node, as documented
	case isForwarded(ctx):
		return nil, &hawser.Error{Code: hawser.CodeNotLeader}
	}
	conn, err := b.Conn(leader)
	if err != nil {
		return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "forward to leader", Key: leader, Err: err}
	}
	return conn, nil
}

// leaderPollInterval is the interval at which a forwarded call checks for a leader change.
const leaderPollInterval = 100 * time.Millisecond

// withLeaderChange returns a context that is canceled when another node becomes the leader. A
// forwarded call needs it because a frozen leader leaves its connections open. stop cancels the
// context and joins its goroutine.
func (b *Backend) withLeaderChange(ctx context.Context) (_ context.Context, stop func()) {
	leader := b.Leader().ID
	return async.WithCancelWhen(ctx, leaderPollInterval, func() bool {
		now := b.Leader().ID
		return now != "" && now != leader
	})
}

// relayed is the result of relaying a request stream.
type relayed[Resp any] struct {
	resp *Resp
	// ended is set if the last message of the caller's stream was forwarded, so the leader may have
	// executed the call.
	ended bool
	// in is the error from the caller's stream, and out is the status error from the leader's
	// stream. Use wire.Detailed to check whether the leader itself produced the error in out.
	in, out error
}

// relay forwards a stream to the leader one message at a time, so flow control slows the caller to
// the leader's pace. It stops after the message for which last returns true.
func relay[Req, Resp any](
	out grpc.ClientStreamingClient[Req, Resp], first *Req, next func() (*Req, error), last func(*Req) bool,
) (r relayed[Resp]) {
	for m := first; ; {
		r.ended = last(m)
		// io.EOF means that the leader responded early. The response has the cause.
		if r.out = out.Send(m); r.out != nil && !errors.Is(r.out, io.EOF) {
			return r
		} else if r.out != nil || r.ended {
			break
		}
		if m, r.in = next(); r.in != nil {
			return r
		}
	}
	r.resp, r.out = out.CloseAndRecv()
	return r
}

// relayError converts an error that occurred while this node forwarded a client's stream to the
// leader. It applies only if the call was not executed: either the leader did not receive the whole
// stream, or the leader rejected the call.
func relayError(err error) error {
	detailed := wire.Detailed(err)
	err = wire.FromStatus(err)
	if detailed {
		return notExecutedError(err)
	}
	return &hawser.Error{Code: hawser.CodeUnavailable, Op: "forward to leader", Err: err}
}

// notExecutedError converts the error of a streaming call whose command was never submitted, so
// that the caller knows that nothing was executed. Parts that were already staged do not count,
// because they can safely be resent.
func notExecutedError(err error) error {
	if _, reported := errors.AsType[*hawser.UnknownOutcomeError](err); reported {
		return err
	}
	switch code := hawser.CodeOf(err); {
	case code == hawser.CodeNotLeader, code == hawser.CodeOutcomeUnknown:
		return &hawser.Error{Code: hawser.CodeUnavailable, Msg: "the leader changed before the transfer was complete; retry", Err: err}
	case code == hawser.CodeInternal && errors.Is(err, context.Canceled):
		return &hawser.Error{Code: hawser.CodeCanceled, Err: err}
	default:
		return err
	}
}

// recvError converts the error of a request stream that ended before its final message.
func recvError(err error) error {
	if errors.Is(err, io.EOF) {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "stream", Msg: "the stream closed before its end message"}
	}
	return wire.FromStatus(err)
}
