// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// idleTime is how long a stream stays open without a call.
const idleTime = 10 * time.Second

// stream is one stream of a [Client]. It has two goroutines: one sends, one receives.
type stream struct {
	line    *Client
	headers metadata.MD
	// credentials is the result of [Client.Credentials] before the stream was opened.
	credentials uint64
	// wake has capacity 1 and signals the sender.
	wake chan struct{}

	// Guarded by the mutex of [Client]:

	// calls holds the unanswered calls by number. waiting holds the unsent ones, oldest first.
	// canceled lists sent calls whose cancellation has not been sent yet.
	calls    map[uint64]*pendingCall
	waiting  []*pendingCall
	canceled []uint64
	last     uint64
	// closed is set once the stream accepts no more calls.
	closed bool
	// used is set if a call was queued since the last idle check.
	used bool
}

func newStream(l *Client, headers metadata.MD, credentials uint64) *stream {
	return &stream{line: l, headers: headers, credentials: credentials, wake: make(chan struct{}, 1), calls: map[uint64]*pendingCall{}}
}

// acceptsHeaders reports whether a call with these headers can use the stream. All calls on a
// stream share the headers of the first. A call without an instance header may join a stream that
// has one, because both come from the same client.
func (s *stream) acceptsHeaders(headers metadata.MD) bool {
	more := 0
	for key, values := range s.headers {
		own, ok := headers[key]
		switch {
		case !ok && key == wire.InstanceKey:
			more = 1
		case !slices.Equal(own, values):
			return false
		}
	}
	return len(s.headers) == len(headers)+more
}

func (s *stream) enqueueLocked(c *pendingCall) {
	s.last++
	s.used = true
	c.message.Number = s.last
	s.calls[s.last] = c
	s.waiting = append(s.waiting, c)
	s.wakeSender()
}

func (s *stream) wakeSender() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// closeLocked stops accepting calls. The stream ends when its pending calls have finished.
func (s *stream) closeLocked() {
	s.closed = true
	if s.line.open == s {
		s.line.open = nil
	}
	s.wakeSender()
}

// abandon cancels c. It returns false if c has already finished.
func (s *stream) abandon(c *pendingCall) bool {
	s.line.mu.Lock()
	defer s.line.mu.Unlock()
	number := c.message.GetNumber()
	if s.calls[number] != c {
		return false
	}
	delete(s.calls, number)
	if !c.sent {
		s.waiting = slices.DeleteFunc(s.waiting, func(w *pendingCall) bool { return w == c })
		return true
	}
	c.peer = unknownPeer
	s.canceled = append(s.canceled, number)
	s.wakeSender()
	return true
}

// run opens the stream and receives until it ends.
func (s *stream) run(conn *grpc.ClientConn) {
	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(context.Background(), s.headers))
	defer cancel() // also stops the sending goroutine
	out, err := hawserv1.NewCallsClient(bareConn{conn}).Exchange(ctx)
	if err != nil {
		s.end(err, false)
		return
	}
	s.line.running.Go(func() { s.send(ctx, out) })
	var from *peer.Peer
	for {
		m, err := out.Recv()
		if err != nil {
			s.end(err, from != nil)
			return
		}
		if from == nil {
			if from, _ = peer.FromContext(out.Context()); from == nil {
				from = unknownPeer
			}
		}
		s.answered(m, from)
	}
}

// answered completes the calls whose responses are in m.
func (s *stream) answered(m *hawserv1.ExchangeResponse, from *peer.Peer) {
	s.line.mu.Lock()
	defer s.line.mu.Unlock()
	for _, a := range m.GetAnswers() {
		c := s.calls[a.GetNumber()]
		if c == nil {
			continue // the call was canceled
		}
		delete(s.calls, a.GetNumber())
		c.answer, c.peer = a, from
		c.done <- struct{}{}
	}
	if m.GetClosing() {
		s.line.refused = time.Now()
	}
	if m.GetClosing() || s.closed {
		s.closeLocked()
	}
}

// end fails all unanswered calls with err. taken is true if the node had accepted the stream.
func (s *stream) end(err error, taken bool) {
	isRefused := !taken && isRefusal(err)
	if errors.Is(err, io.EOF) {
		err = status.Error(codes.Unavailable, "the node closed the stream without a response")
	}
	s.line.mu.Lock()
	defer s.line.mu.Unlock()
	if isRefused {
		s.line.refused = time.Now()
	}
	for _, c := range s.calls {
		c.direct = isRefused || !c.sent
		c.err, c.peer = err, unknownPeer
		c.done <- struct{}{}
	}
	clear(s.calls)
	s.waiting = nil
	s.closeLocked()
}

// isRefusal reports whether a stream that ended before any message was rejected by the node, in
// which case none of its calls ran.
func isRefusal(err error) bool {
	switch status.Code(err) { //nolint:exhaustive // other codes can also occur after the node has accepted calls, so they do not prove a refusal
	case codes.Unimplemented, codes.Unauthenticated, codes.PermissionDenied, codes.InvalidArgument:
		return true
	}
	return wire.Detailed(err)
}

// unknownPeer is the peer of a call that was sent but got no response.
var unknownPeer = &peer.Peer{Addr: unknownAddr{}}

type unknownAddr struct{}

// Network implements net.Addr.
func (unknownAddr) Network() string { return "tcp" }

// String implements net.Addr.
func (unknownAddr) String() string { return "unknown" }

// send sends queued calls until the stream ends or becomes idle.
func (s *stream) send(ctx context.Context, out grpc.BidiStreamingClient[hawserv1.ExchangeRequest, hawserv1.ExchangeResponse]) {
	idle := time.NewTimer(idleTime)
	defer idle.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-idle.C:
			s.closeIfIdle()
			idle.Reset(idleTime)
		case <-s.wake:
			runtime.Gosched() // let concurrent calls join the batch
		}
		for {
			m, last := s.next()
			if last {
				_ = out.CloseSend() // Recv returns the final status
				return
			}
			if m == nil {
				break
			}
			if err := out.Send(m); err != nil {
				return // ignore the error, because Recv reports why the stream has failed
			}
		}
	}
}

// closeIfIdle closes the stream if it was not used since the previous check.
func (s *stream) closeIfIdle() {
	s.line.mu.Lock()
	defer s.line.mu.Unlock()
	if !s.used && len(s.calls) == 0 {
		s.closeLocked()
	}
	s.used = false
}

// next returns the next message to send, or nil, and reports whether the stream is finished.
func (s *stream) next() (m *hawserv1.ExchangeRequest, last bool) {
	s.line.mu.Lock()
	defer s.line.mu.Unlock()
	if len(s.waiting) == 0 && len(s.canceled) == 0 {
		return nil, s.closed && len(s.calls) == 0
	}
	m = &hawserv1.ExchangeRequest{Canceled: s.canceled}
	s.canceled = nil
	n, size := 0, 0
	for ; n < len(s.waiting) && size < maxMessage; n++ {
		c := s.waiting[n]
		c.sent = true
		size += len(c.message.GetRequest())
	}
	m.Calls = make([]*hawserv1.ExchangeCall, n)
	for i, c := range s.waiting[:n] {
		m.Calls[i] = c.message
	}
	s.waiting = slices.Delete(s.waiting, 0, n)
	return m, false
}

// bareConn opens streams without the connection's interceptors. The interceptors have already seen
// each multiplexed call, and do not expect the Exchange method.
type bareConn struct{ *grpc.ClientConn }

// NewStream implements grpc.ClientConnInterface.
func (p bareConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return streamer()(ctx, desc, p.ClientConn, method, opts...)
}

// streamer returns the function that gRPC passes to the last stream interceptor. It works with any
// connection.
var streamer = sync.OnceValue(func() (open grpc.Streamer) {
	conn, err := grpc.NewClient("passthrough:///none", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStreamInterceptor(
		func(_ context.Context, _ *grpc.StreamDesc, _ *grpc.ClientConn, _ string, last grpc.Streamer, _ ...grpc.CallOption) (grpc.ClientStream, error) {
			open = last
			return nil, io.EOF
		}))
	if err != nil {
		panic(err) // cannot happen, because the dial options above are constant and valid
	}
	_, _ = conn.NewStream(context.Background(), &grpc.StreamDesc{}, "") // the interceptor captures the function and returns without connecting
	_ = conn.Close()
	return open
})
