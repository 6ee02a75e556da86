// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"errors"
	"sync/atomic"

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
	ctx, timer := stall.WithTimeout(c.Context, c.Duration(FlagTimeout))
	defer timer.Stop()
	a := &responseMonitor{timer: timer}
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

// responseMonitor is a gRPC interceptor that runs a stall timer while a call waits for a message.
type responseMonitor struct {
	timer    *stall.Timer
	received atomic.Bool
}

func (a *responseMonitor) record(err error) {
	if err == nil {
		a.received.Store(true)
		a.timer.Pause()
	}
}

func (a *responseMonitor) unary(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	a.timer.Resume()
	err := invoke(ctx, method, req, reply, conn, opts...)
	a.record(err)
	return err
}

func (a *responseMonitor) stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	a.timer.Resume()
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
	s.monitor.timer.Resume()
	err := s.ClientStream.RecvMsg(m)
	s.monitor.record(err)
	return err
}
