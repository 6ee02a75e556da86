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

// A streaming call moves as much as it has to and has no fixed end. What
// bounds it is its other side, which may keep it waiting for maxStreamWait, and
// earns more of it, never more than at first, with every byte that it
// sends or takes.
const (
	maxStreamWait = 30 * time.Second
	// minStreamRate is below what any usable line carries, in bytes a second.
	minStreamRate = 8 << 10
)

// streaming are the methods that are calls with streams.
var streaming = map[string]bool{
	hawserv1.State_SaveParts_FullMethodName: true,
	hawserv1.State_Restore_FullMethodName:   true,
	hawserv1.State_Verify_FullMethodName:    true,
	hawserv1.Archive_Export_FullMethodName:  true,
	hawserv1.Archive_Import_FullMethodName:  true,
}

type cancelKey struct{}

// Tap is a tap.ServerInHandle that servers of a Service need: it makes it
// possible to end a stream that waits for its other side, which
// [Path.Stream] does. It refuses nothing.
func Tap(ctx context.Context, call *tap.Info) (context.Context, error) {
	if !streaming[call.FullMethodName] {
		return ctx, nil
	}
	ctx, end := context.WithCancelCause(ctx) // ends with the stream at the latest
	return streamContext{context.WithValue(ctx, cancelKey{}, end)}, nil
}

// streamContext is the context of a stream. gRPC itself tells the other side why a
// Send failed, by the Err of the context, which cannot say more than this.
type streamContext struct{ context.Context } //nolint:containedctx // it is one

// Err implements context.Context.
func (e streamContext) Err() error {
	err := e.Context.Err()
	if err != nil && errors.Is(context.Cause(e.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// timedStream is the stream of a call on a [Path]. If it came past Tap, its other side may not keep it waiting.
type timedStream struct {
	grpc.ServerStream
	ctx     context.Context //nolint:containedctx // what grpc.ServerStream is made for
	end     context.CancelCauseFunc
	in, out waitBudget
	// first is the first request.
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

// waitBudget is the time left for one direction of a stream. It is
// used by one goroutine at a time, as streams are.
type waitBudget struct{ left time.Duration }

var errStreamTimeout error = &hawser.Error{Code: hawser.CodeDeadline, Op: "stream", Msg: "the other side did not go on in time", Err: context.DeadlineExceeded}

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
