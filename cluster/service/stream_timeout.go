// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// maxStreamWait is a streaming call's budget for waiting on its peer, which replaces a fixed
// deadline. Waiting uses up the budget, and every byte transferred refills it, up to this value.
const (
	maxStreamWait = 30 * time.Second
	// minStreamRate is the refill rate in bytes per second. Any usable network link is faster.
	minStreamRate = 8 << 10
)

// streaming lists the streaming methods that may wait only a limited time for the other side; see
// maxStreamWait.
var streaming = map[string]bool{
	hawserv1.State_SaveParts_FullMethodName: true,
	hawserv1.State_Restore_FullMethodName:   true,
	hawserv1.State_Verify_FullMethodName:    true,
	hawserv1.Archive_Export_FullMethodName:  true,
	hawserv1.Archive_Import_FullMethodName:  true,
}

type cancelKey struct{}

// Tap is a tap.ServerInHandle that every server of a Service must install. It lets [Interceptor.Stream]
// cancel a stream that is blocked on its other side. It never rejects a call.
func Tap(ctx context.Context, call *tap.Info) (context.Context, error) {
	if !streaming[call.FullMethodName] {
		return ctx, nil
	}
	ctx, end := context.WithCancelCause(ctx) // canceled at the latest when the stream ends
	return streamContext{context.WithValue(ctx, cancelKey{}, end)}, nil
}

// streamContext is the context of a stream. When a Send fails, gRPC reports the context's Err to
// the other side, so Err must expose a timeout as context.DeadlineExceeded.
type streamContext struct{ context.Context } //nolint:containedctx // the type wraps a context in order to implement context.Context

// Err implements context.Context.
func (e streamContext) Err() error {
	err := e.Context.Err()
	if err != nil && errors.Is(context.Cause(e.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// timedStream wraps the stream of a call on a [Interceptor]. If the call passed through Tap, it enforces
// the wait budget.
type timedStream struct {
	grpc.ServerStream
	ctx     context.Context //nolint:containedctx // grpc.ServerStream must return its context
	end     context.CancelCauseFunc
	in, out waitBudget
	// first is the first request of the stream.
	first any
}

func newTimedStream(ctx context.Context, stream grpc.ServerStream) *timedStream {
	end, _ := ctx.Value(cancelKey{}).(context.CancelCauseFunc)
	return &timedStream{ServerStream: stream, ctx: ctx, end: end, in: waitBudget{left: maxStreamWait}, out: waitBudget{left: maxStreamWait}}
}

// Context implements grpc.ServerStream.
func (p *timedStream) Context() context.Context { return p.ctx }

// RecvMsg implements grpc.ServerStream.
func (p *timedStream) RecvMsg(m any) error {
	err := p.in.wait(p.end, func() error { return p.ServerStream.RecvMsg(m) }, m)
	if p.first == nil {
		p.first = m
	}
	return err
}

// SendMsg implements grpc.ServerStream.
func (p *timedStream) SendMsg(m any) error {
	return p.out.wait(p.end, func() error { return p.ServerStream.SendMsg(m) }, m)
}

// waitBudget is the remaining wait time for one direction of a stream. Like a stream direction, it
// is used by one goroutine at a time.
type waitBudget struct{ left time.Duration }

var errStreamTimeout error = &hawser.Error{Code: hawser.CodeDeadline, Op: "stream", Msg: "timed out waiting for the other end of the stream", Err: context.DeadlineExceeded}

func (p *waitBudget) wait(end context.CancelCauseFunc, move func() error, m any) error {
	if end == nil {
		return move()
	}
	begin := time.Now()
	timer := time.AfterFunc(p.left, func() { end(errStreamTimeout) })
	err := move()
	if !timer.Stop() && err != nil {
		return errStreamTimeout
	}
	earned := time.Duration(0)
	if message, ok := m.(proto.Message); ok && err == nil {
		earned = time.Duration(proto.Size(message)) * time.Second / minStreamRate
	}
	p.left = min(p.left-time.Since(begin)+earned, maxStreamWait)
	return err
}
