// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// Stream is a grpc.StreamClientInterceptor. It must be the last one in the chain. It multiplexes
// server-streaming calls that usually return a single message.
func (l *Line) Stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if _, ok := canMultiplex(method, opts); !ok {
		return open(ctx, desc, conn, method, opts...)
	}
	return &streamingCall{ctx: ctx, line: l, conn: conn, method: method, opts: opts, open: func() (grpc.ClientStream, error) {
		return open(ctx, desc, conn, method, opts...)
	}}, nil
}

// Alone returns a call option that disables multiplexing, for calls with a large response.
func Alone() grpc.CallOption { return directOption{} }

type directOption struct{ grpc.EmptyCallOption }

// streamingCall is a server-streaming call that is multiplexed first and falls back to a direct
// call if necessary. Like any client stream, it allows one receiver.
type streamingCall struct {
	ctx    context.Context //nolint:containedctx // grpc.ClientStream requires it
	line   *Line
	conn   *grpc.ClientConn
	method string
	opts   []grpc.CallOption
	open   func() (grpc.ClientStream, error)

	request any
	// tried is set once multiplexing was attempted. ended is set if that attempt completed the
	// call.
	tried, ended bool
	// direct is the fallback stream, or nil until it is opened.
	direct grpc.ClientStream
}

// SendMsg implements grpc.ClientStream.
func (s *streamingCall) SendMsg(m any) error {
	s.request = m
	return nil
}

// RecvMsg implements grpc.ClientStream.
func (s *streamingCall) RecvMsg(m any) error {
	switch {
	case s.direct != nil:
		return s.direct.RecvMsg(m) //nolint:wrapcheck // passes gRPC's error through
	case s.ended:
		return io.EOF
	case !s.tried:
		s.tried = true
		err := s.line.call(s.ctx, s.method, s.request, m, s.conn, s.opts)
		if err != errDirect { //nolint:errorlint // it is never wrapped
			s.ended = err != nil || !hasMore(m)
			return err
		}
	}
	var err error
	if s.direct, err = s.open(); err != nil {
		return err
	}
	if err := s.direct.SendMsg(s.request); err != nil && !errors.Is(err, io.EOF) { // after io.EOF, RecvMsg returns the cause
		return err //nolint:wrapcheck // passes gRPC's error through
	}
	if err := s.direct.CloseSend(); err != nil {
		return err //nolint:wrapcheck // passes gRPC's error through
	}
	return s.direct.RecvMsg(m) //nolint:wrapcheck // passes gRPC's error through
}

// hasMore reports whether more messages follow the multiplexed response m. This is the case for an
// undecided transaction, which a direct call then follows.
func hasMore(m any) bool {
	t, ok := m.(*hawserv1.TransactResponse)
	return ok && !hawser.TxnState(t.GetTransaction().GetState()).Decided()
}

// Context implements grpc.ClientStream.
func (s *streamingCall) Context() context.Context { return s.ctx }

// CloseSend implements grpc.ClientStream.
func (*streamingCall) CloseSend() error { return nil }

// Header implements grpc.ClientStream.
func (s *streamingCall) Header() (metadata.MD, error) {
	if s.direct != nil {
		return s.direct.Header() //nolint:wrapcheck // passes gRPC's error through
	}
	return nil, nil
}

// Trailer implements grpc.ClientStream.
func (s *streamingCall) Trailer() metadata.MD {
	if s.direct != nil {
		return s.direct.Trailer()
	}
	return nil
}
