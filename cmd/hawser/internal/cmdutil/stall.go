// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"
	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// errStalled is the cancellation cause for a stalled stream.
var errStalled = errors.New("the stream has stalled")

// StallTimer cancels a context if an operation makes no progress for too long.
type StallTimer struct {
	limit  time.Duration
	timer  *time.Timer
	cancel context.CancelCauseFunc
	paused atomic.Bool
}

// WithStallTimeout returns a context and a running timer that cancels the context after limit without
// progress.
func WithStallTimeout(ctx context.Context, limit time.Duration) (context.Context, *StallTimer) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &StallTimer{limit: limit, cancel: cancel, timer: time.AfterFunc(limit, func() {
		cancel(fmt.Errorf("%w: no progress for %s", errStalled, limit))
	})}
}

// Reset records progress and restarts the timer.
func (w *StallTimer) Reset() { w.timer.Reset(w.limit) }

// pause stops the timer until resume is called.
func (w *StallTimer) pause() {
	w.paused.Store(true)
	w.timer.Stop()
}

// resume restarts the timer if it is paused.
func (w *StallTimer) resume() {
	if w.paused.Swap(false) {
		w.timer.Reset(w.limit)
	}
}

// Stop stops the timer and cancels the context.
func (w *StallTimer) Stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// WrapStalled wraps err in an unavailable error if a [StallTimer] canceled ctx. Otherwise it returns
// err unchanged.
func WrapStalled(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, errStalled) {
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "stream", Err: errors.Join(cause, err)}
	}
	return err
}

// OnlineStreaming is like [Online] for a command with a long response. See [WithStreamingClient].
func OnlineStreaming(do Action) cli.ActionFunc {
	return func(c *cli.Context) error {
		return WithStreamingClient(c, func(ctx context.Context, conn *client.Client) error { return do(ctx, c, conn) })
	}
}

// WithStreamingClient is like [WithClient] for a command with a long response. --timeout applies to each
// message instead of the whole response, and excludes the time that a slow consumer takes.
func WithStreamingClient(c *cli.Context, f func(context.Context, *client.Client) error) error {
	cfg, err := ClientConfig(c, Endpoints(c))
	if err != nil {
		return err
	}
	ctx, timer := WithStallTimeout(c.Context, c.Duration(FlagTimeout))
	defer timer.Stop()
	a := &responseMonitor{timer: timer}
	cfg.DialOptions = append(cfg.DialOptions, grpc.WithChainUnaryInterceptor(a.unary), grpc.WithChainStreamInterceptor(a.stream))
	conn, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err = f(ctx, conn); err != nil {
		err = WrapStalled(ctx, err)
	}
	late := errors.Is(err, hawser.ErrUnavailable) || errors.Is(err, hawser.ErrDeadline) || errors.Is(err, context.DeadlineExceeded)
	if late && a.received.Load() && !hasNodeReason(err) {
		return WithHint(err, "a node responded, but then sent nothing for %s; increase --%s to wait longer", c.Duration(FlagTimeout), FlagTimeout)
	}
	return Explain(err, Endpoints(c))
}

// responseMonitor is a gRPC interceptor that runs a stall timer while a call waits for a message.
type responseMonitor struct {
	timer    *StallTimer
	received atomic.Bool
}

func (a *responseMonitor) record(err error) {
	if err == nil {
		a.received.Store(true)
		a.timer.pause()
	}
}

func (a *responseMonitor) unary(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	a.timer.resume()
	err := invoke(ctx, method, req, reply, conn, opts...)
	a.record(err)
	return err
}

func (a *responseMonitor) stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	a.timer.resume()
	s, err := open(ctx, desc, conn, method, opts...)
	return monitoredStream{s, a}, err
}

// monitoredStream is a stream that reports each received message to a responseMonitor.
type monitoredStream struct {
	grpc.ClientStream
	monitor *responseMonitor
}

// RecvMsg implements grpc.ClientStream.
func (s monitoredStream) RecvMsg(m any) error {
	s.monitor.timer.resume()
	err := s.ClientStream.RecvMsg(m)
	s.monitor.record(err)
	return err
}
