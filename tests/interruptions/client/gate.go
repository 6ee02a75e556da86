// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"path"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// gate is the address of the test's Gate, which decides what happens to each attempt of a call. See
// Action in faults.py for its answers.
type gate string

// lateTimeout limits a request that is delivered late.
const lateTimeout = 10 * time.Second

func (g gate) options() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(g.unary), grpc.WithChainStreamInterceptor(g.stream)}
}

// ask returns the gate's answer. It ignores the end of ctx, because a fault can outlast an attempt.
func (g gate) ask(ctx context.Context, words ...any) string {
	conn, err := new(net.Dialer).DialContext(context.WithoutCancel(ctx), "tcp", string(g))
	if err != nil {
		panic(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := fmt.Fprintln(conn, words...); err != nil {
		panic(err)
	}
	answer, err := io.ReadAll(conn)
	if err != nil {
		panic(err)
	}
	return string(answer)
}

func (g gate) actionFor(ctx context.Context, method string, req any, conn *grpc.ClientConn) string {
	name := path.Base(method)
	// The previous release, with which this program is also built, lacks the type of that request.
	if name == "ExchangeVotes" && strings.Contains(fmt.Sprint(req), "BALLOT_KIND_") {
		name += "+ballot"
	}
	if name == "Status" || name == "Check" { // the client's probes of its connections
		return "pass"
	}
	return g.ask(ctx, "request", name, path.Base(conn.Target()))
}

// hold calls send when the test delivers the late request.
func (g gate) hold(ctx context.Context, send func(context.Context)) {
	go func() {
		g.ask(ctx, "holding")
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lateTimeout)
		defer cancel()
		send(ctx)
		g.ask(ctx, "delivered")
	}()
}

// broken returns the error of a connection that breaks after the request was sent.
func broken(opts []grpc.CallOption) error {
	for _, o := range opts {
		if o, ok := o.(grpc.PeerCallOption); ok {
			*o.PeerAddr = peer.Peer{Addr: &net.TCPAddr{}}
		}
	}
	return status.Error(codes.Unavailable, "the test has broken the connection")
}

func clone(m any) any { return proto.Clone(m.(proto.Message)) }

func (g gate) unary(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	switch g.actionFor(ctx, method, req, conn) {
	case "pass":
		return invoke(ctx, method, req, reply, conn, opts...)
	case "watch":
		_ = invoke(ctx, method, req, clone(reply), conn, opts...) // the response is lost
		g.ask(ctx, "response")
	case "hold":
		req, reply := clone(req), clone(reply)
		g.hold(ctx, func(ctx context.Context) {
			_ = invoke(ctx, method, req, reply, conn) // no caller awaits the response
		})
	}
	return broken(opts)
}

func (g gate) stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	action := g.actionFor(ctx, method, nil, conn)
	switch action {
	case "drop":
		return nil, broken(opts)
	case "hold":
		return &heldStream{fail: func(requests []any, reply any) error {
			g.hold(ctx, func(ctx context.Context) {
				if stream, err := open(ctx, desc, conn, method); err == nil {
					replay(stream, requests, reply)
				}
			})
			return broken(opts)
		}}, nil
	}
	stream, err := open(ctx, desc, conn, method, opts...)
	if err != nil || action == "pass" {
		return stream, err
	}
	return watchedStream{stream, func(err error) error {
		if g.ask(ctx, "response") == "drop" {
			return broken(opts)
		}
		return err
	}}, nil
}

// replay sends requests, and waits for the first response. No caller awaits the result.
func replay(stream grpc.ClientStream, requests []any, reply any) {
	for _, m := range requests {
		_ = stream.SendMsg(m)
	}
	_ = stream.CloseSend()
	_ = stream.RecvMsg(reply)
}

// heldStream collects its requests, and calls fail instead of receiving a response.
type heldStream struct {
	grpc.ClientStream
	requests []any
	fail     func(requests []any, reply any) error
}

// SendMsg implements grpc.ClientStream.
func (s *heldStream) SendMsg(m any) error {
	s.requests = append(s.requests, clone(m))
	return nil
}

// CloseSend implements grpc.ClientStream.
func (*heldStream) CloseSend() error { return nil }

// RecvMsg implements grpc.ClientStream.
func (s *heldStream) RecvMsg(m any) error { return s.fail(s.requests, clone(m)) }

// watchedStream passes the result of each receive through filter.
type watchedStream struct {
	grpc.ClientStream
	filter func(error) error
}

// RecvMsg implements grpc.ClientStream.
func (s watchedStream) RecvMsg(m any) error { return s.filter(s.ClientStream.RecvMsg(m)) }
