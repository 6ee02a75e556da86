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

// Stream is a grpc.StreamClientInterceptor, for the last place in the chain of a connection. It
// has calls carried whose answer is a stream, but mostly one message.
func (l *Line) Stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if _, ok := carries(method, opts); !ok {
		return open(ctx, desc, conn, method, opts...)
	}
	return &streamed{ctx: ctx, line: l, conn: conn, method: method, opts: opts, open: func() (grpc.ClientStream, error) {
		return open(ctx, desc, conn, method, opts...)
	}}, nil
}

// Alone is an option for a call whose answer will be long: it does not go in a stream with others.
func Alone() grpc.CallOption { return isAlone{} }

type isAlone struct{ grpc.EmptyCallOption }

// streamed is the stream of a call that is carried and, if need be, made alone. As any client's
// stream it has one receiver.
type streamed struct {
	ctx    context.Context //nolint:containedctx // what grpc.ClientStream is made for
	line   *Line
	conn   *grpc.ClientConn
	method string
	opts   []grpc.CallOption
	open   func() (grpc.ClientStream, error)

	request any
	// tried: it went in a stream with others, or could not. ended: that was all.
	tried, ended bool
	// alone is the call's own stream, nil before there is one.
	alone grpc.ClientStream
}

// SendMsg implements grpc.ClientStream.
func (s *streamed) SendMsg(m any) error {
	s.request = m
	return nil
}

// RecvMsg implements grpc.ClientStream.
func (s *streamed) RecvMsg(m any) error {
	switch {
	case s.alone != nil:
		return s.alone.RecvMsg(m) //nolint:wrapcheck // gRPC's own
	case s.ended:
		return io.EOF
	case !s.tried:
		s.tried = true
		err := s.line.call(s.ctx, s.method, s.request, m, s.conn, s.opts)
		if err != errAlone { //nolint:errorlint // it is never wrapped
			s.ended = err != nil || !goesOn(m)
			return err
		}
	}
	var err error
	if s.alone, err = s.open(); err != nil {
		return err
	}
	if err := s.alone.SendMsg(s.request); err != nil && !errors.Is(err, io.EOF) { // then RecvMsg tells why
		return err //nolint:wrapcheck // gRPC's own
	}
	if err := s.alone.CloseSend(); err != nil {
		return err //nolint:wrapcheck // gRPC's own
	}
	return s.alone.RecvMsg(m) //nolint:wrapcheck // gRPC's own
}

// goesOn reports whether more is to come after the answer to a call that was carried: a
// transaction that takes its time is followed by a call of its own.
func goesOn(m any) bool {
	t, ok := m.(*hawserv1.TransactResponse)
	return ok && !hawser.TxnState(t.GetTransaction().GetState()).Decided()
}

// Context implements grpc.ClientStream.
func (s *streamed) Context() context.Context { return s.ctx }

// CloseSend implements grpc.ClientStream.
func (*streamed) CloseSend() error { return nil }

// Header implements grpc.ClientStream.
func (s *streamed) Header() (metadata.MD, error) {
	if s.alone != nil {
		return s.alone.Header() //nolint:wrapcheck // gRPC's own
	}
	return nil, nil
}

// Trailer implements grpc.ClientStream.
func (s *streamed) Trailer() metadata.MD {
	if s.alone != nil {
		return s.alone.Trailer()
	}
	return nil
}
