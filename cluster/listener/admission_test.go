// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// blocking is a health server that answers a check only after the channel leave is closed.
type blocking struct {
	grpc_health_v1.UnimplementedHealthServer
	entered, leave chan struct{}
}

func (b *blocking) Check(ctx context.Context, _ *grpc_health_v1.HealthCheckRequest) (*grpc_health_v1.HealthCheckResponse, error) {
	b.entered <- struct{}{}
	select {
	case <-b.leave:
	case <-ctx.Done():
	}
	return &grpc_health_v1.HealthCheckResponse{}, nil
}

// connectTo serves until the test ends, and returns a connection.
func connectTo(t *testing.T, server *grpc.Server) *grpc.ClientConn {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := ServeGRPC(server, l)
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(); _ = g.Close(context.Background()) })
	return conn
}

func waitForCalls(t *testing.T, a *Admission, calls int64) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); a.calls.Load() != calls; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d calls are counted, want %d", a.calls.Load(), calls)
		}
	}
}

// Calls above the limit are refused as overloaded, the code on which clients back off. A call
// counts until it is answered, canceled or disconnected. Half-sent calls, which no handler ever
// sees, also count.
func TestAdmission_LimitsCallsInFlight(t *testing.T) {
	a := &Admission{limit: 2, firstMessageTimeout: time.Minute}
	b := &blocking{entered: make(chan struct{}, 8), leave: make(chan struct{})}
	server := grpc.NewServer(grpc.InTapHandle(a.Tap), grpc.ChainUnaryInterceptor(a.Unary))
	grpc_health_v1.RegisterHealthServer(server, b)
	conn := connectTo(t, server)
	check := func(ctx context.Context) <-chan error {
		done := make(chan error, 1)
		go func() {
			_, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
			done <- err
		}()
		return done
	}
	waitFor := func(calls int64) { t.Helper(); waitForCalls(t, a, calls) }

	first := check(t.Context())
	<-b.entered
	halfSent, cancel := context.WithCancel(t.Context())
	stream, err := conn.NewStream(halfSent, &grpc.StreamDesc{ClientStreams: true}, grpc_health_v1.Health_Check_FullMethodName)
	if err != nil {
		t.Fatal(err)
	}
	_ = stream // the call sends its headers but never its message
	waitFor(2)
	err = <-check(t.Context())
	if got := wire.FromStatus(err); !errors.Is(got, hawser.ErrOverloaded) || !wire.Detailed(err) {
		t.Fatalf("the third call got %v", err)
	}
	cancel()
	waitFor(1)
	close(b.leave)
	if err := <-first; err != nil {
		t.Fatal(err)
	}
	waitFor(0)
	if err := <-check(t.Context()); err != nil {
		t.Fatalf("after the others ended: %v", err)
	}
}

// stalled is a server that answers a restore only after the channel leave is closed.
type stalled struct {
	hawserv1.UnimplementedStateServer
	entered, leave chan struct{}
}

func (s *stalled) Restore(_ *hawserv1.RestoreRequest, stream grpc.ServerStreamingServer[hawserv1.RestoreResponse]) error {
	s.entered <- struct{}{}
	select {
	case <-s.leave:
	case <-stream.Context().Done():
	}
	return nil
}

// Streams count like other calls until they finish or are canceled.
func TestAdmission_CountsStreams(t *testing.T) {
	a := &Admission{limit: 2, firstMessageTimeout: time.Minute}
	s := &stalled{entered: make(chan struct{}, 8), leave: make(chan struct{})}
	server := grpc.NewServer(grpc.InTapHandle(a.Tap), grpc.ChainStreamInterceptor(a.Stream))
	hawserv1.RegisterStateServer(server, s)
	conn := connectTo(t, server)
	begin := func(ctx context.Context) grpc.ServerStreamingClient[hawserv1.RestoreResponse] {
		t.Helper()
		stream, err := hawserv1.NewStateClient(conn).Restore(ctx, &hawserv1.RestoreRequest{})
		if err != nil {
			t.Fatal(err)
		}
		return stream
	}
	waitFor := func(calls int64) { t.Helper(); waitForCalls(t, a, calls) }
	gone, cancel := context.WithCancel(t.Context())
	begin(gone)
	first := begin(t.Context())
	<-s.entered
	<-s.entered
	if _, err := begin(t.Context()).Recv(); !errors.Is(wire.FromStatus(err), hawser.ErrOverloaded) {
		t.Fatalf("the third stream got %v", err)
	}
	cancel()
	waitFor(1)
	close(s.leave)
	if _, err := first.Recv(); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	waitFor(0)
}

// watching is a Watch service whose streams stay open.
type watching struct {
	hawserv1.UnimplementedWatchServer
	entered chan struct{}
}

func (w *watching) Watch(_ *hawserv1.WatchRequest, stream grpc.ServerStreamingServer[hawserv1.WatchResponse]) error {
	w.entered <- struct{}{}
	<-stream.Context().Done()
	return nil
}

// Long-lived streams stop counting as calls once they have begun. Watches have a limit of their
// own, and leave the slots for calls free.
func TestAdmission_WatchesDoNotCountAsCalls(t *testing.T) {
	a := &Admission{limit: 2, firstMessageTimeout: time.Minute}
	w := &watching{entered: make(chan struct{}, 8)}
	server := grpc.NewServer(grpc.InTapHandle(a.Tap), grpc.ChainStreamInterceptor(a.Stream))
	hawserv1.RegisterWatchServer(server, w)
	conn := connectTo(t, server)
	ctx, cancel := context.WithCancel(t.Context())
	for range 6 {
		if _, err := hawserv1.NewWatchClient(conn).Watch(ctx, &hawserv1.WatchRequest{}); err != nil {
			t.Fatal(err)
		}
		select {
		case <-w.entered:
		case <-time.After(30 * time.Second):
			t.Fatal("a watch was not let in")
		}
	}
	if calls, watches := a.shortCalls.Load(), a.watches.Load(); calls != 0 || watches != 6 {
		t.Errorf("%d calls and %d watches are counted", calls, watches)
	}
	a.watches.Add(maxWatches)
	stream, err := hawserv1.NewWatchClient(conn).Watch(ctx, &hawserv1.WatchRequest{})
	if err == nil {
		_, err = stream.Recv()
	}
	if !errors.Is(wire.FromStatus(err), hawser.ErrOverloaded) {
		t.Errorf("one too many got %v", err)
	}
	a.watches.Add(-maxWatches)
	cancel()
	_ = conn.Close()
	for end := time.Now().Add(30 * time.Second); a.watches.Load() != 0 || a.calls.Load() != 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d calls and %d watches are counted at the end", a.calls.Load(), a.watches.Load())
		}
	}
}

// Unary calls and streams whose first message never arrives lose their slots. A call whose message
// has arrived keeps its slot until it ends.
func TestAdmission_HeadersAlone(t *testing.T) {
	a := &Admission{limit: 3, firstMessageTimeout: 100 * time.Millisecond}
	b := &blocking{entered: make(chan struct{}, 8), leave: make(chan struct{})}
	server := grpc.NewServer(grpc.InTapHandle(a.Tap), grpc.ChainUnaryInterceptor(a.Unary), grpc.ChainStreamInterceptor(a.Stream))
	grpc_health_v1.RegisterHealthServer(server, b)
	hawserv1.RegisterStateServer(server, &stalled{})
	hawserv1.RegisterWatchServer(server, &watching{})
	conn := connectTo(t, server)
	whole := make(chan error, 1)
	go func() {
		_, err := grpc_health_v1.NewHealthClient(conn).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{})
		whole <- err
	}()
	<-b.entered
	for _, method := range []string{
		grpc_health_v1.Health_Check_FullMethodName, hawserv1.State_Restore_FullMethodName, hawserv1.Watch_Watch_FullMethodName,
	} {
		stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
		if err != nil {
			t.Fatal(err)
		}
		if err := stream.RecvMsg(new(grpc_health_v1.HealthCheckResponse)); err == nil || errors.Is(err, io.EOF) {
			t.Fatalf("%s, of which only the headers were sent, ended with %v", method, err)
		}
	}
	waitForCalls(t, a, 1) // only the call whose message arrived remains
	close(b.leave)
	if err := <-whole; err != nil {
		t.Fatalf("the call that was sent whole: %v", err)
	}
}

// Multiplexed calls have a limit of their own. A restore counts as several calls, and a transaction
// that waits for its participants does not count.
func TestAdmission_CallsInExchanges(t *testing.T) {
	a := &Admission{shortLimit: 1}
	if err := a.Begin(t.Context(), hawserv1.State_Save_FullMethodName); err != nil {
		t.Fatal(err)
	}
	if err := a.Begin(t.Context(), hawserv1.State_Save_FullMethodName); !errors.Is(wire.FromStatus(err), hawser.ErrOverloaded) {
		t.Errorf("above the limit: %v", err)
	}
	if err := a.Begin(t.Context(), hawserv1.Transactions_Transact_FullMethodName); err != nil {
		t.Errorf("a transaction beside as many calls as there may be: %v", err)
	}
	a.End(t.Context(), hawserv1.State_Save_FullMethodName)
	if err := a.Begin(t.Context(), hawserv1.State_Save_FullMethodName); err != nil {
		t.Errorf("after the end of the first: %v", err)
	}
	a.End(t.Context(), hawserv1.State_Save_FullMethodName)
	if err := a.Begin(t.Context(), hawserv1.State_Restore_FullMethodName); !errors.Is(wire.FromStatus(err), hawser.ErrOverloaded) {
		t.Errorf("a restore where one save has room: %v", err)
	}
	a.End(t.Context(), hawserv1.Transactions_Transact_FullMethodName)
	if calls, watches := a.calls.Load(), a.watches.Load(); calls != 0 || watches != 0 {
		t.Errorf("%d calls and %d streams are counted after their end", calls, watches)
	}
}

// Claim: one identity cannot take all long-lived streams.
func TestAdmission_SharesStreams(t *testing.T) {
	shares, info := (&Admission{}).FairShare(), &grpc.StreamServerInfo{FullMethod: hawserv1.Coordination_KeepAlive_FullMethodName}
	open := func(identity string, meanwhile func() error) error {
		stream := wire.StreamWithContext(auth.With(t.Context(), auth.Caller{Identity: identity}), nil)
		return shares(nil, stream, info, func(any, grpc.ServerStream) error { return meanwhile() })
	}
	opened := 0
	var more func() error
	more = func() error {
		if opened++; errors.Is(open("greedy", more), errTooManyStreams) {
			if err := open("other", func() error { return nil }); err != nil {
				t.Errorf("another identity: %v", err)
			}
		}
		return nil
	}
	if _ = more(); opened < maxKeepAlives*9/10 || opened >= maxKeepAlives {
		t.Errorf("one identity opened %d of %d streams", opened, maxKeepAlives)
	}
}
