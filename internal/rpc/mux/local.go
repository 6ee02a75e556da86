// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"
	"net"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

const (
	// maxLocalRequest and maxLocalMetadata limit the size of a local call in bytes. A larger call
	// uses the connection, where the limits of the gRPC server apply.
	maxLocalRequest  = 256 << 10
	maxLocalMetadata = 4 << 10
)

// localCalls tracks the local calls in progress on a [Server].
type localCalls struct {
	// ctx is the parent of all calls' contexts. A call inherits no values from its caller.
	ctx    context.Context //nolint:containedctx // cancels the calls when the server closes
	cancel context.CancelFunc

	mu      sync.Mutex
	closed  bool // guarded by mu
	running sync.WaitGroup
}

// begin counts a call as running. It returns false if the server accepts no more local calls.
func (l *localCalls) begin() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.running.Add(1)
	}
	return !l.closed
}

// localOption is the call option that [Server.Local] returns.
type localOption struct {
	grpc.EmptyCallOption
	server *Server
	from   *peer.Peer
}

// Local returns a call option for connections from the server's own process. With this option, a
// [Client] runs each unary or multiplexed call on the caller's goroutine instead of sending it. The
// call passes the same admission and interceptor as any other, with from as its peer address. The
// connection's per-call credentials are not used.
func (s *Server) Local(from net.Addr) grpc.CallOption {
	return &localOption{server: s, from: &peer.Peer{Addr: from}}
}

// CloseLocal makes later local calls use their connections. It waits for the running local calls,
// and cancels them when ctx ends.
func (s *Server) CloseLocal(ctx context.Context) {
	l := &s.local
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	defer l.cancel()
	defer context.AfterFunc(ctx, l.cancel)()
	l.running.Wait()
}

// call runs a call locally, or returns errDirect if the call must use the connection. It encodes
// and decodes both messages, so that they are validated as on a connection and share no memory.
func (o *localOption) call(ctx context.Context, name string, req, reply any, from *peer.Peer) error {
	s := o.server
	m := s.methods[name]
	headers, _ := metadata.FromOutgoingContext(ctx)
	request, ok := req.(proto.Message)
	if m == nil || !ok || ctx.Err() != nil || !isPlain(headers) || proto.Size(request) > maxLocalRequest {
		return errDirect
	}
	encoded, err := proto.MarshalOptions{UseCachedSize: true}.Marshal(request)
	if err != nil || !s.local.begin() {
		return errDirect
	}
	defer s.local.running.Done()
	if from != nil {
		*from = *o.from
	}
	resp, err := o.run(ctx, m, headers, encoded)
	switch {
	case err == nil:
		return copyResponse(resp, reply)
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	case s.local.ctx.Err() != nil:
		return status.Error(codes.Unavailable, "the node stopped during the call")
	case name == hawserv1.State_Restore_FullMethodName && status.Code(err) == errTooLarge.Code() && len(statusOf(err).Details()) == 0:
		return errDirect
	}
	return statusOf(err).Err()
}

// run calls the handler of m with a context that ends when ctx ends.
//
//nolint:contextcheck,nolintlint // the handler gets a new context, because it must not see the caller's context values
func (o *localOption) run(ctx context.Context, m *method, headers metadata.MD, request []byte) (any, error) {
	s := o.server
	in := grpc.NewContextWithServerTransportStream(metadata.NewIncomingContext(peer.NewContext(s.local.ctx, o.from), headers), m)
	var cancel context.CancelFunc
	if deadline, ok := ctx.Deadline(); ok {
		in, cancel = context.WithDeadline(in, deadline)
	} else {
		in, cancel = context.WithCancel(in)
	}
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	if err := s.admission.Begin(in, m.name); err != nil {
		return nil, err
	}
	defer s.admission.End(in, m.name)
	t := task{request: request}
	return m.handle(m.service, in, t.decode, s.intercept)
}

// copyResponse copies the response of a handler into the caller's reply.
func copyResponse(resp, reply any) error {
	from, _ := resp.(proto.Message) // every response is a proto.Message
	encoded, err := proto.Marshal(from)
	if err != nil {
		return status.Errorf(codes.Internal, "cannot encode the response: %v", err)
	}
	return decodeResponse(encoded, reply)
}

// isPlain reports whether headers are short and contain only printable ASCII. gRPC may reject other
// headers, so they are left to the connection.
func isPlain(headers metadata.MD) bool {
	const overhead = 32 // HTTP/2 counts this many additional bytes for each header
	size := 0
	for key, values := range headers {
		for _, value := range values {
			size += len(key) + len(value) + overhead
			if size > maxLocalMetadata || strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }) {
				return false
			}
		}
	}
	return true
}
