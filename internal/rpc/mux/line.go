// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// refusedTime is how long calls go alone after a node has taken no stream, or no more calls.
const refusedTime = 10 * time.Second

// Line is the client's end of the streams of one connection. The zero value is ready for use.
// Its goroutines end with the connection; [Line.Wait] joins them.
type Line struct {
	running sync.WaitGroup

	mu sync.Mutex // guards all below, and of streams and calls what they say
	// open is the stream that takes calls, nil for none.
	open *stream
	// refused is when a node last took no stream, or said that it was about to stop.
	refused time.Time
	// unknown is when it last said that it does not carry a method, as one of an earlier release.
	unknown map[string]time.Time
}

// carried is one call in a stream, and who waits for it.
type carried struct {
	message *hawserv1.ExchangeCall
	// done has room for one signal, sent once, after what follows is written.
	done   chan struct{}
	answer *hawserv1.ExchangeAnswer
	// err is set if the stream ended before the answer; alone says that nothing was sent, so
	// that the call can go alone.
	err   error
	alone bool
	peer  *peer.Peer

	// sent says that the call may have left; guarded by Line.mu.
	sent bool
}

// Unary is a grpc.UnaryClientInterceptor, for the last place in the chain of a connection.
func (l *Line) Unary(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	err := l.call(ctx, method, req, reply, conn, opts)
	if err == errAlone { //nolint:errorlint // it is never wrapped
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	return err
}

// errAlone says that a call has to go alone, and was not executed.
var errAlone = errors.New("not carried")

// call makes a call in a stream.
func (l *Line) call(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, opts []grpc.CallOption) error {
	from, ok := carries(method, opts)
	if !ok || conn.GetState() != connectivity.Ready {
		return errAlone
	}
	c := newCarried(ctx, method, req)
	if c == nil || !l.carry(ctx, conn, c) {
		return errAlone
	}
	if from != nil && c.peer != nil {
		*from = *c.peer
	}
	if c.err != nil {
		return c.err
	}
	return c.read(reply)
}

// carries reports whether a call can go in a stream. from is where its caller wants to know who
// answered, nil for nowhere.
func carries(method string, opts []grpc.CallOption) (from *peer.Peer, ok bool) {
	if !short[method] {
		return nil, false
	}
	for _, o := range opts {
		switch o := o.(type) {
		case grpc.PeerCallOption:
			from = o.PeerAddr
		case grpc.StaticMethodCallOption, grpc.MaxSendMsgSizeCallOption, grpc.MaxRecvMsgSizeCallOption: // it is short
		default:
			return nil, false
		}
	}
	return from, true
}

// newCarried returns the call of a request, nil if it has to go alone: for its length, or because it
// fails anyway.
func newCarried(ctx context.Context, method string, req any) *carried {
	m, ok := req.(proto.Message)
	if !ok || ctx.Err() != nil || proto.Size(m) > maxRequest {
		return nil
	}
	request, err := proto.MarshalOptions{UseCachedSize: true}.Marshal(m)
	if err != nil {
		return nil
	}
	c := &carried{message: &hawserv1.ExchangeCall{Method: method, Request: request}, done: make(chan struct{}, 1)}
	if deadline, ok := ctx.Deadline(); ok {
		c.message.Timeout = uint64(max(time.Until(deadline).Microseconds(), 1)) //nolint:gosec // it is positive
	}
	return c
}

// carry sends a call in a stream and waits for its end. It returns false if the call has to go
// alone.
func (l *Line) carry(ctx context.Context, conn *grpc.ClientConn, c *carried) bool {
	s := l.take(ctx, conn, c)
	if s == nil {
		return false
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		if s.leave(c) {
			c.err = status.FromContextError(ctx.Err()).Err()
			return true
		}
		<-c.done
	}
	if c.isNotCarried() {
		if codes.Code(c.answer.GetStatus()) != errLong.Code() {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.unknown == nil {
				l.unknown = map[string]time.Time{}
			}
			l.unknown[c.message.GetMethod()] = time.Now()
		}
		return false
	}
	return !c.alone
}

// isNotCarried reports whether the node takes this call alone only, and has not executed it: its
// answer would be long, or the node is an earlier one, which carries fewer methods. A refusal by
// a handler of Hawser has a detail.
func (c *carried) isNotCarried() bool {
	code := codes.Code(c.answer.GetStatus())
	return (code == codes.Unimplemented || code == errLong.Code()) && c.answer.GetDetail() == nil
}

// read returns how an answered call has ended.
func (c *carried) read(reply any) error {
	a := c.answer
	if a.GetStatus() != uint32(codes.OK) {
		s := status.New(codes.Code(a.GetStatus()), a.GetMessage())
		if a.GetDetail() != nil {
			if detailed, err := s.WithDetails(a.GetDetail()); err == nil {
				s = detailed
			}
		}
		return s.Err()
	}
	m, ok := reply.(proto.Message)
	if !ok {
		return status.Errorf(codes.Internal, "the reply is a %T", reply)
	}
	if err := proto.Unmarshal(a.GetResponse(), m); err != nil {
		return status.Errorf(codes.Internal, "an answer that makes no sense: %v", err)
	}
	return nil
}

// take gives c to a stream with the metadata of ctx, which it opens if need be. It returns nil
// if c has to go alone.
func (l *Line) take(ctx context.Context, conn *grpc.ClientConn, c *carried) *stream {
	headers, _ := metadata.FromOutgoingContext(ctx)        // a copy
	if trace := headers.Get(traceParent); len(trace) > 0 { // each call has another one
		c.message.Trace = trace[0]
		delete(headers, traceParent)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, ok := l.unknown[c.message.GetMethod()]; ok && time.Since(at) < refusedTime {
		return nil
	}
	s := l.open
	if s != nil && !s.takesHeaders(headers) {
		s.closeLocked()
		s = nil
	}
	if s == nil {
		if !l.refused.IsZero() && time.Since(l.refused) < refusedTime {
			return nil
		}
		s = newStream(l, headers)
		l.open = s
		l.running.Go(func() { s.run(conn) }) //nolint:contextcheck // it serves other calls, too
	}
	if len(s.calls) >= maxCalls {
		return nil
	}
	s.takeLocked(c)
	return s
}

// Wait returns when the goroutines of the line have ended, which they do when the connection is
// closed.
func (l *Line) Wait() { l.running.Wait() }
