// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/urfave/cli/v2"
	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// onlineLong is like [Online] for a command with a long response. See [WithStreamingClient].
func onlineLong(do action) cli.ActionFunc {
	return func(c *cli.Context) error {
		return withAnswers(c, func(ctx context.Context, conn *client.Client) error { return do(ctx, c, conn) })
	}
}

// withAnswers is like [WithClient] for a command with a long response. --timeout applies to each
// message instead of the whole response, and excludes the time that a slow consumer takes.
func withAnswers(c *cli.Context, f func(context.Context, *client.Client) error) error {
	cfg, err := clientConfig(c, endpoints(c))
	if err != nil {
		return err
	}
	ctx, watch := watchStall(c.Context, c.Duration(flagTimeout))
	defer watch.end()
	a := &answers{watch: watch}
	cfg.DialOptions = append(cfg.DialOptions, grpc.WithChainUnaryInterceptor(a.unary), grpc.WithChainStreamInterceptor(a.stream))
	conn, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err = f(ctx, conn); err != nil {
		err = stalled(ctx, err)
	}
	late := errors.Is(err, hawser.ErrUnavailable) || errors.Is(err, hawser.ErrDeadline) || errors.Is(err, context.DeadlineExceeded)
	if late && a.any.Load() && !saysWhy(err) {
		return hint(err, "a node answered, but has now been silent for %s; --%s gives it more time", c.Duration(flagTimeout), flagTimeout)
	}
	return explain(err, endpoints(c))
}

// answers is a gRPC interceptor that runs a stall timer while a call waits for a message.
type answers struct {
	watch *stallWatch
	any   atomic.Bool
}

func (a *answers) note(err error) {
	if err == nil {
		a.any.Store(true)
		a.watch.rest()
	}
}

func (a *answers) unary(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	a.watch.wait()
	err := invoke(ctx, method, req, reply, conn, opts...)
	a.note(err)
	return err
}

func (a *answers) stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	a.watch.wait()
	s, err := open(ctx, desc, conn, method, opts...)
	return answered{s, a}, err
}

// answered is a stream that reports each received message to a responseMonitor.
type answered struct {
	grpc.ClientStream
	answers *answers
}

// RecvMsg implements grpc.ClientStream.
func (s answered) RecvMsg(m any) error {
	s.answers.watch.wait()
	err := s.ClientStream.RecvMsg(m)
	s.answers.note(err)
	return err
}
