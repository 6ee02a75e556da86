// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// maxIdle is the maximum number of idle workers, which are kept to reuse their grown stacks.
const maxIdle = 256

// Admission limits the calls in progress on a node.
type Admission interface {
	// Begin returns an error to reject a call. Otherwise the call counts as in progress until End
	// is called. ctx is the stream's context.
	Begin(ctx context.Context, method string) error
	End(ctx context.Context, method string)
}

// Server is the node side of all multiplexed streams. Create it with [NewServer] and register
// services on it as on a grpc.Server.
type Server struct {
	hawserv1.UnimplementedCallsServer
	admission Admission
	intercept grpc.UnaryServerInterceptor
	methods   map[string]*method
	local     localCalls

	// work passes a call to an idle worker. idle counts those workers.
	work chan task
	idle atomic.Int64
	// running tracks all workers.
	running sync.WaitGroup
	// held counts the bytes of unsent responses.
	held atomic.Int64
	// closing is the function that closes the channel in the field closed. Closing that channel
	// announces that the server is draining.
	closing func()
	closed  <-chan struct{}
}

var _ grpc.ServiceRegistrar = (*Server)(nil)

// method is a registered method that is unary or can be multiplexed.
type method struct {
	name    string
	service any
	handle  grpc.MethodHandler
}

// NewServer returns a Server that passes each call through intercept, as a grpc.Server does. The
// caller must call [Server.Close].
func NewServer(a Admission, intercept grpc.UnaryServerInterceptor) *Server {
	closed := make(chan struct{})
	s := &Server{
		admission: a, intercept: intercept, methods: map[string]*method{},
		work: make(chan task), closing: sync.OnceFunc(func() { close(closed) }), closed: closed,
	}
	s.local.ctx, s.local.cancel = context.WithCancel(context.Background()) //nolint:fatcontext // the context is created once
	return s
}

// RegisterService implements grpc.ServiceRegistrar.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, service any) {
	add := func(name string, handle grpc.MethodHandler) {
		name = "/" + desc.ServiceName + "/" + name
		s.methods[name] = &method{name: name, service: service, handle: handle}
	}
	for _, m := range desc.Methods {
		add(m.MethodName, m.Handler)
	}
	for _, m := range desc.Streams {
		if handle := streamHandlers["/"+desc.ServiceName+"/"+m.StreamName]; handle != nil {
			add(m.StreamName, handle)
		}
	}
}

// Drain asks clients to close their streams. Calls that are running or in flight are still
// answered.
func (s *Server) Drain() { s.closing() }

// Close calls Drain and waits for all workers. Call it after all streams have ended.
func (s *Server) Close() {
	s.closing()
	s.running.Wait()
}

// Exchange implements hawserv1.CallsServer.
func (s *Server) Exchange(in grpc.BidiStreamingServer[hawserv1.ExchangeRequest, hawserv1.ExchangeResponse]) error {
	select {
	case <-s.closed:
		return wire.ToStatus(&hawser.Error{Code: hawser.CodeUnavailable, Op: "exchange", Msg: "this node is stopping"}, wire.Leader{})
	default:
	}
	x := newSession(s, in)
	var sending sync.WaitGroup
	sending.Go(x.send)
	err := x.receive()
	x.calls.Wait() // if the stream broke, the calls' contexts are already canceled
	close(x.answered)
	sending.Wait()
	return err
}

// start runs t on an idle worker, or starts a new one.
func (s *Server) start(t task) {
	select {
	case s.work <- t:
	default:
		first := t // copy t, so that it escapes to the heap only when a new worker starts
		s.running.Go(func() { s.serve(first) })
	}
}

// serve runs t and then further tasks, until there are too many idle workers or the server drains.
func (s *Server) serve(t task) {
	var answer []byte
	decode := t.decode
	for {
		answer = t.run(answer[:0], decode)
		t = task{}
		if s.idle.Add(1) > maxIdle {
			s.idle.Add(-1)
			return
		}
		select {
		case t = <-s.work:
			s.idle.Add(-1)
		case <-s.closed:
			s.idle.Add(-1)
			return
		}
	}
}

// statusOf converts a handler's error to a status, as gRPC does.
func statusOf(err error) *status.Status {
	if s, ok := status.FromError(err); ok {
		return s
	}
	return status.FromContextError(err)
}

var errMethod = status.New(codes.Unimplemented, "this method cannot be multiplexed; call it directly")

const (
	// MaxResponse is the maximum size of a multiplexed restore response.
	MaxResponse = maxRequest
	// maxHeld limits the total bytes of responses that wait to be sent. Above the limit, restores
	// fall back to direct calls, so that a slow client delays only itself.
	maxHeld = 64 << 20
)

var errTooLarge = status.New(codes.OutOfRange, "the response is too large for a multiplexed stream; call the method directly")

// CheckResponseSize returns an error if ctx belongs to a multiplexed or local restore, and a response of
// size bytes is too large for such a call. If the handler returns that error, the client repeats the
// restore as a direct call.
func CheckResponseSize(ctx context.Context, size int64) error {
	if size > MaxResponse && IsMultiplexed(ctx) {
		return errDirect
	}
	return nil
}

// streamHandlers adapts server-streaming methods to return a single message.
//
// A restore returns all its messages merged into one, since most states are small. If the node
// finds that the state is large, it asks the client to make a direct call.
//
// A transaction returns its first message, which usually contains the decision. If that message
// only reports that the transaction has begun, the client makes a direct call for the rest.
var streamHandlers = map[string]grpc.MethodHandler{
	hawserv1.State_Restore_FullMethodName:         collect(hawserv1.State_Restore_FullMethodName, false, hawserv1.StateServer.Restore),
	hawserv1.Transactions_Transact_FullMethodName: collect(hawserv1.Transactions_Transact_FullMethodName, true, hawserv1.TransactionsServer.Transact),
}

// collect wraps the streaming handler serve as a unary handler. If the client must repeat the call
// directly, the interceptor sees neither a response nor an error.
func collect[S, Q, A any](method string, onlyFirst bool, serve func(S, *Q, grpc.ServerStreamingServer[A]) error) grpc.MethodHandler {
	return func(service any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		r := new(Q)
		if err := decode(r); err != nil {
			return nil, err
		}
		resp, err := intercept(ctx, r, &grpc.UnaryServerInfo{Server: service, FullMethod: method}, func(ctx context.Context, _ any) (any, error) {
			out := &collector{ctx: ctx}
			if onlyFirst {
				out.ctx, out.end = context.WithCancel(ctx)
				defer out.end()
			}
			err := serve(service.(S), r, &grpc.GenericServerStream[Q, A]{ServerStream: out}) // the service was registered with type S
			switch {
			case out.size > MaxResponse || errors.Is(err, errDirect):
				return nil, nil //nolint:nilnil // if the handler returns neither a response nor an error, the client repeats the call without multiplexing
			case out.whole == nil:
				return new(A), err
			case onlyFirst:
				return out.whole, nil
			}
			return out.whole, err
		})
		if err == nil && resp == nil {
			return nil, errTooLarge.Err()
		}
		return resp, err
	}
}

// collector is a server stream that merges the sent messages into one.
type collector struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // stored here, because grpc.ServerStream has a Context method
	// end, if not nil, is called to end the stream after its first message.
	end   context.CancelFunc
	whole proto.Message
	size  int
}

// Context implements grpc.ServerStream.
func (c *collector) Context() context.Context { return c.ctx }

// SendMsg implements grpc.ServerStream.
func (c *collector) SendMsg(message any) error {
	m := message.(proto.Message) // every response is a proto.Message
	switch {
	case c.end != nil && c.whole != nil:
		return status.FromContextError(c.ctx.Err()).Err()
	case c.end != nil:
		c.end()
	default:
		if c.size += proto.Size(m); c.size > MaxResponse {
			return errTooLarge.Err()
		}
	}
	if c.whole == nil {
		c.whole = m
	} else {
		proto.Merge(c.whole, m)
	}
	return nil
}
