// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"
	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/flowcontrol/stall"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// OnlineStreaming is like [Online] for a command with a long response. See [WithStreamingClient].
func OnlineStreaming(do Action) cli.ActionFunc {
	return func(c *cli.Context) error {
		return WithStreamingClient(c, func(ctx context.Context, conn *client.Client) error { return do(ctx, c, conn) })
	}
}

// WithStreamingClient is like [WithClient] for a command with a long response. --timeout applies to each
// message instead of the whole response, and excludes the time that a slow consumer takes. f makes its
// calls one at a time, with the context that it receives.
func WithStreamingClient(c *cli.Context, f func(context.Context, *client.Client) error) error {
	ctx, monitor := newResponseMonitor(c.Context, c.Duration(FlagTimeout))
	defer monitor.timer.Stop()
	conn, err := Dial(c, Endpoints(c), func(cfg *client.Config) {
		cfg.DialOptions = append(cfg.DialOptions, grpc.WithChainUnaryInterceptor(monitor.unary), grpc.WithChainStreamInterceptor(monitor.stream))
	})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err = f(ctx, conn); err != nil {
		err = stall.Wrap(ctx, err)
	}
	late := errors.Is(err, hawser.ErrUnavailable) || errors.Is(err, hawser.ErrDeadline) || errors.Is(err, context.DeadlineExceeded)
	if late && monitor.received.Load() && !hasNodeReason(err) {
		return WithHint(err, "a node responded, but then sent nothing for %s; increase --%s to wait longer", c.Duration(FlagTimeout), FlagTimeout)
	}
	return Explain(err, Endpoints(c))
}

// responseMonitor is a gRPC interceptor that runs a stall timer while the command waits for a message.
//
// The client also makes background calls, such as probes. A background call never starts the timer,
// because the command may be waiting for its consumer. Its response resets a running timer, so the
// timer detects a silent node, and not a slow request.
type responseMonitor struct {
	timer    *stall.Timer
	received atomic.Bool

	mu        sync.Mutex // guards isWaiting and serializes the calls to timer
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

// begin records that a call starts to wait for a message. It ignores background calls.
func (m *responseMonitor) begin(isCommand bool) {
	if !isCommand {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isWaiting = true
	m.timer.Resume()
}

// isResponse reports whether a wait has ended with a message, the end of a stream, or a refusal after
// which a command may continue.
func isResponse(err error) bool {
	if err == nil || errors.Is(err, io.EOF) {
		return true
	}
	refusals := []hawser.Code{hawser.CodeRefused, hawser.CodeNotFound, hawser.CodePermissionDenied}
	return slices.Contains(refusals, hawser.CodeOf(wire.FromStatus(err)))
}

// end records the result of a wait. Without a response the timer continues, so that it covers the retries.
func (m *responseMonitor) end(isCommand bool, err error) {
	if !isResponse(err) {
		return
	}
	m.received.Store(true)
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case isCommand:
		m.isWaiting = false
		m.timer.Pause()
	case m.isWaiting:
		m.timer.Reset()
	}
}

func (m *responseMonitor) unary(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	isCommand := isCommandCall(ctx)
	m.begin(isCommand)
	err := invoke(ctx, method, req, reply, conn, opts...)
	m.end(isCommand, err)
	return err
}

func (m *responseMonitor) stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	isCommand := isCommandCall(ctx)
	m.begin(isCommand)
	s, err := open(ctx, desc, conn, method, opts...)
	return monitoredStream{ClientStream: s, monitor: m, isCommand: isCommand}, err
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
