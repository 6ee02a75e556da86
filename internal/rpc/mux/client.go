// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// fallbackTime is how long calls are made directly after a node rejects a stream or a method, or
// starts to drain.
const fallbackTime = 10 * time.Second

// Client multiplexes the calls of one client connection. The zero value is ready to use. Its
// goroutines exit when the connection closes, and [Client.Wait] waits for them.
type Client struct {
	// Credentials is optional. It returns a number that increases with each change of the connection's
	// per-call credentials. A stream keeps the credentials with which it was opened, so a change opens
	// a new stream. Set the field before the first call.
	Credentials func() uint64

	running sync.WaitGroup

	mu sync.Mutex // guards the fields below, and the marked fields of streams and calls
	// open is the stream that accepts new calls, or nil.
	open *stream
	// refused is when the node last rejected a stream or announced its shutdown.
	refused time.Time
	// unknown records, by method, when the node last refused to multiplex that method. A node of the
	// previous release may multiplex fewer methods.
	unknown map[string]time.Time
}

// pendingCall is a multiplexed call that is waiting for its response.
type pendingCall struct {
	message *hawserv1.ExchangeCall
	// done has capacity 1. It is signaled once, after the fields below are set.
	done   chan struct{}
	answer *hawserv1.ExchangeAnswer
	// err is set if the stream ended before the response arrived. direct is set if the call was not
	// executed, so that it can be retried as an ordinary gRPC call without multiplexing.
	err    error
	direct bool
	peer   *peer.Peer

	// sent is set once the call may have reached the node. Guarded by the mutex of [Client].
	sent bool
}

// Unary is a grpc.UnaryClientInterceptor. It must be the last one in the chain.
func (l *Client) Unary(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	err := l.call(ctx, method, req, reply, conn, opts)
	if err == errDirect { //nolint:errorlint // errDirect is never wrapped
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	return err
}

// errDirect means that a call was not executed and must be made directly.
var errDirect = errors.New("the call cannot be multiplexed")

// call makes a local or multiplexed call, or returns errDirect.
func (l *Client) call(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, opts []grpc.CallOption) error {
	from, local, ok := readOptions(opts)
	switch {
	case !ok || conn.GetState() != connectivity.Ready:
		return errDirect
	case local != nil:
		return local.call(ctx, method, req, reply, from)
	case !multiplexed[method]:
		return errDirect
	}
	c := newPendingCall(ctx, method, req)
	if c == nil || !l.roundTrip(ctx, conn, c) {
		return errDirect
	}
	if from != nil && c.peer != nil {
		*from = *c.peer
	}
	if c.err != nil {
		return c.err
	}
	return c.read(reply)
}

// readOptions reports whether a call with these options can be multiplexed or run locally. from is
// the target of a grpc.Peer option, and local is the option of [Server.Local]. Both may be nil.
func readOptions(opts []grpc.CallOption) (from *peer.Peer, local *localOption, ok bool) {
	for _, o := range opts {
		switch o := o.(type) {
		case grpc.PeerCallOption:
			from = o.PeerAddr
		case *localOption:
			local = o
		case grpc.StaticMethodCallOption, grpc.MaxSendMsgSizeCallOption, grpc.MaxRecvMsgSizeCallOption: // these options do not affect small calls
		default:
			return nil, nil, false
		}
	}
	return from, local, true
}

// newPendingCall encodes a request. It returns nil if the request is too large or will fail anyway,
// and so must be made directly.
func newPendingCall(ctx context.Context, method string, req any) *pendingCall {
	m, ok := req.(proto.Message)
	if !ok || ctx.Err() != nil || proto.Size(m) > maxRequest {
		return nil
	}
	request, err := proto.MarshalOptions{UseCachedSize: true}.Marshal(m)
	if err != nil {
		return nil
	}
	c := &pendingCall{message: &hawserv1.ExchangeCall{Method: method, Request: request}, done: make(chan struct{}, 1)}
	if deadline, ok := ctx.Deadline(); ok {
		c.message.Timeout = uint64(max(time.Until(deadline).Microseconds(), 1)) //nolint:gosec // the value is positive
	}
	return c
}

// roundTrip sends c on a stream and waits for its result. It returns false if the call must be made
// directly.
func (l *Client) roundTrip(ctx context.Context, conn *grpc.ClientConn, c *pendingCall) bool {
	s := l.enqueue(ctx, conn, c)
	if s == nil {
		return false
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		if s.abandon(c) {
			c.err = status.FromContextError(ctx.Err()).Err()
			return true
		}
		<-c.done
	}
	if c.needsDirectCall() {
		if codes.Code(c.answer.GetStatus()) != errTooLarge.Code() {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.unknown == nil {
				l.unknown = map[string]time.Time{}
			}
			l.unknown[c.message.GetMethod()] = time.Now()
		}
		return false
	}
	return !c.direct
}

// needsDirectCall reports whether the node declined to multiplex c. A node declines if the response
// is too large, or if it runs an earlier release that does not multiplex the method. An error from
// one of Hawser's handlers is not mistaken for such a refusal, because it carries an error detail.
func (c *pendingCall) needsDirectCall() bool {
	code := codes.Code(c.answer.GetStatus())
	return (code == codes.Unimplemented || code == errTooLarge.Code()) && c.answer.GetDetail() == nil
}

// read decodes the response into reply, or returns the call's error.
func (c *pendingCall) read(reply any) error {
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
	return decodeResponse(a.GetResponse(), reply)
}

func decodeResponse(encoded []byte, reply any) error {
	m, ok := reply.(proto.Message)
	if !ok {
		return status.Errorf(codes.Internal, "unexpected reply type %T", reply)
	}
	if err := proto.Unmarshal(encoded, m); err != nil {
		return status.Errorf(codes.Internal, "malformed response: %v", err)
	}
	return nil
}

// enqueue queues c on a stream with the metadata of ctx, opening one if necessary. It returns nil
// if c must be made directly.
func (l *Client) enqueue(ctx context.Context, conn *grpc.ClientConn, c *pendingCall) *stream {
	headers, _ := metadata.FromOutgoingContext(ctx)        // FromOutgoingContext returns a copy, which may be modified
	if trace := headers.Get(traceParent); len(trace) > 0 { // the trace header differs per call, so send it with the call and not with the stream
		c.message.Trace = trace[0]
		delete(headers, traceParent)
	}
	var credentials uint64
	if l.Credentials != nil {
		credentials = l.Credentials()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, ok := l.unknown[c.message.GetMethod()]; ok && time.Since(at) < fallbackTime {
		return nil
	}
	s := l.open
	if s != nil && (s.credentials < credentials || !s.acceptsHeaders(headers)) {
		s.closeLocked()
		s = nil
	}
	if s == nil {
		if !l.refused.IsZero() && time.Since(l.refused) < fallbackTime {
			return nil
		}
		s = newStream(l, headers, credentials)
		l.open = s
		l.running.Go(func() { s.run(conn) }) //nolint:contextcheck // the stream outlives this call
	}
	if len(s.calls) >= maxCalls {
		return nil
	}
	s.enqueueLocked(c)
	return s
}

// Wait blocks until l's goroutines have exited, which they do when the connection is closed.
func (l *Client) Wait() { l.running.Wait() }

// Stream is a grpc.StreamClientInterceptor. It must be the last one in the chain. It multiplexes
// server-streaming calls that usually return a single message.
func (l *Client) Stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if _, _, ok := readOptions(opts); !ok || !multiplexed[method] {
		return open(ctx, desc, conn, method, opts...)
	}
	return &streamingCall{ctx: ctx, line: l, conn: conn, method: method, opts: opts, open: func() (grpc.ClientStream, error) {
		return open(ctx, desc, conn, method, opts...)
	}}, nil
}

// Direct returns a call option that disables multiplexing, for calls with a large response.
func Direct() grpc.CallOption { return directOption{} }

type directOption struct{ grpc.EmptyCallOption }

// streamingCall is a server-streaming call that is multiplexed first and falls back to a direct
// call if necessary. Like any client stream, it allows one receiver.
type streamingCall struct {
	ctx    context.Context //nolint:containedctx // stored here, because grpc.ClientStream has a Context method
	line   *Client
	conn   *grpc.ClientConn
	method string
	opts   []grpc.CallOption
	open   func() (grpc.ClientStream, error)

	request any
	// tried is set once the client has tried to send the call on the shared stream. ended is set if
	// that attempt completed the call.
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
		if err != errDirect { //nolint:errorlint // errDirect is never wrapped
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

// hasMore reports whether more messages follow the multiplexed response m. More messages follow if
// m reports an undecided transaction. The client then receives them through a direct call.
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
