// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// maxIdle is how many goroutines stay for the next calls, with their stacks grown.
const maxIdle = 256

// Admission counts the calls that a node works on.
type Admission interface {
	// Begin refuses a call, or counts it until End. ctx is that of its stream.
	Begin(ctx context.Context, method string) error
	End(ctx context.Context, method string)
}

// Server is the node's end of all streams. Register the services there whose calls it shall
// carry, as with a grpc.Server. Make one with [NewServer].
type Server struct {
	hawserv1.UnimplementedCallsServer
	admission Admission
	intercept grpc.UnaryServerInterceptor
	methods   map[string]*method

	// work hands a call to a goroutine that waits for one; idle counts these.
	work chan task
	idle atomic.Int64
	// running has all goroutines.
	running sync.WaitGroup
	// held counts the bytes of answers that wait to be sent.
	held atomic.Int64
	// closing is closed when the server takes no more calls.
	closing func()
	closed  <-chan struct{}
}

var _ grpc.ServiceRegistrar = (*Server)(nil)

// method is one that can be carried.
type method struct {
	name    string
	service any
	handle  grpc.MethodHandler
}

// NewServer returns a server whose calls pass intercept, as those of a grpc.Server. End it
// with [Server.Close].
func NewServer(a Admission, intercept grpc.UnaryServerInterceptor) *Server {
	closed := make(chan struct{})
	return &Server{
		admission: a, intercept: intercept, methods: map[string]*method{},
		work: make(chan task), closing: sync.OnceFunc(func() { close(closed) }), closed: closed,
	}
}

// RegisterService implements grpc.ServiceRegistrar.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, service any) {
	add := func(name string, handle grpc.MethodHandler) {
		if name = "/" + desc.ServiceName + "/" + name; short[name] {
			s.methods[name] = &method{name: name, service: service, handle: handle}
		}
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

// Drain has the clients end their streams. Calls under way, and those on their way, are still
// answered.
func (s *Server) Drain() { s.closing() }

// Close is Drain, and joins all goroutines. It is for when no stream is left.
func (s *Server) Close() {
	s.closing()
	s.running.Wait()
}

// Exchange implements hawserv1.CallsServer.
func (s *Server) Exchange(in grpc.BidiStreamingServer[hawserv1.ExchangeRequest, hawserv1.ExchangeResponse]) error {
	select {
	case <-s.closed:
		return wire.ToStatus(&hawser.Error{Code: hawser.CodeUnavailable, Op: "exchange", Msg: "this node is about to stop"}, wire.Leader{})
	default:
	}
	x := newSession(s, in)
	var sending sync.WaitGroup
	sending.Go(x.send)
	err := x.receive()
	x.calls.Wait() // unless the client has ended the stream, their contexts have ended with it
	close(x.answered)
	sending.Wait()
	return err
}

// start runs t in a goroutine that waits for work, or in a new one.
func (s *Server) start(t task) {
	select {
	case s.work <- t:
	default:
		first := t // only this copy is allocated
		s.running.Go(func() { s.serve(first) })
	}
}

// serve runs t, and then others while there are few goroutines that do.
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

// statusOf returns what gRPC makes of a handler's error.
func statusOf(err error) *status.Status {
	if s, ok := status.FromError(err); ok {
		return s
	}
	return status.FromContextError(err)
}

var errMethod = status.New(codes.Unimplemented, "this method is not carried: call it alone")
