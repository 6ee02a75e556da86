// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"
	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/flowcontrol/stall"
)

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
	ctx, a := newResponseMonitor(c.Context, c.Duration(FlagTimeout))
	defer a.timer.Stop()
	cfg.DialOptions = append(cfg.DialOptions, grpc.WithChainUnaryInterceptor(a.unary), grpc.WithChainStreamInterceptor(a.stream))
	conn, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err = f(ctx, conn); err != nil {
		err = stall.Wrap(ctx, err)
	}
	late := errors.Is(err, hawser.ErrUnavailable) || errors.Is(err, hawser.ErrDeadline) || errors.Is(err, context.DeadlineExceeded)
	if late && a.received.Load() && !hasNodeReason(err) {
		return WithHint(err, "a node responded, but then sent nothing for %s; increase --%s to wait longer", c.Duration(FlagTimeout), FlagTimeout)
	}
	return Explain(err, Endpoints(c))
}

// responseMonitor is a gRPC interceptor that runs a stall timer while the command waits for a message.
//
// The client also makes calls of its own, such as probes. A response to one of them counts as
// progress. They never start the timer, because the command may be waiting for its consumer.
type responseMonitor struct {
	timer    *stall.Timer
	received atomic.Bool

	mu        sync.Mutex // guards isWaiting and the changes of timer
	isWaiting bool
}

// commandKey is the context key that marks the calls of the command.
type commandKey struct{}

// newResponseMonitor returns the context for the command's calls, and its monitor. The caller stops
// the monitor's timer.
func newResponseMonitor(ctx context.Context, timeout time.Duration) (context.Context, *responseMonitor) {
	ctx, timer := stall.WithTimeout(ctx, timeout)
	return context.WithValue(ctx, commandKey{}, true), &responseMonitor{timer: timer, isWaiting: true}
}

func isCommandCall(ctx context.Context) bool { return ctx.Value(commandKey{}) != nil }

// begin records that a call starts to wait for a message.
func (a *responseMonitor) begin(isCommand bool) {
	if !isCommand {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.isWaiting = true
	a.timer.Resume()
}

// end records the result of a wait. After an error the timer continues, so that it covers the retries.
func (a *responseMonitor) end(isCommand bool, err error) {
	if err != nil && !errors.Is(err, io.EOF) {
		return
	}
	a.received.Store(true)
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case isCommand:
		a.isWaiting = false
		a.timer.Pause()
	case a.isWaiting:
		a.timer.Reset()
	}
}

func (a *responseMonitor) unary(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	isCommand := isCommandCall(ctx)
	a.begin(isCommand)
	err := invoke(ctx, method, req, reply, conn, opts...)
	a.end(isCommand, err)
	return err
}

func (a *responseMonitor) stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	isCommand := isCommandCall(ctx)
	a.begin(isCommand)
	s, err := open(ctx, desc, conn, method, opts...)
	return monitoredStream{ClientStream: s, monitor: a, isCommand: isCommand}, err
}

// monitoredStream is a stream that reports each received message to a responseMonitor.
type monitoredStream struct {
	grpc.ClientStream
	monitor   *responseMonitor
	isCommand bool
}

// RecvMsg implements grpc.ClientStream.
func (s monitoredStream) RecvMsg(m any) error {
	s.monitor.begin(s.isCommand)
	err := s.ClientStream.RecvMsg(m)
	s.monitor.end(s.isCommand, err)
	return err
}
