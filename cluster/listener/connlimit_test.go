// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// describing answers every Status call.
type describing struct {
	hawserv1.UnimplementedClusterServer
}

func (describing) Status(context.Context, *hawserv1.StatusRequest) (*hawserv1.StatusResponse, error) {
	return &hawserv1.StatusResponse{}, nil
}

// serveClients serves at most limit clients until the test ends. The returned function connects
// another client.
func serveClients(t *testing.T, limit int) (*ConnLimiter, *stalled, func() *grpc.ClientConn) {
	t.Helper()
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := LimitConns(tcp, 0, slog.New(slog.DiscardHandler))
	l.limit = limit
	a := &Admission{limit: 100, firstMessageTimeout: time.Minute}
	server := grpc.NewServer(grpc.InTapHandle(a.Tap), grpc.ChainUnaryInterceptor(a.Unary), grpc.ChainStreamInterceptor(a.Stream))
	s := &stalled{entered: make(chan struct{}, 100), leave: make(chan struct{})}
	hawserv1.RegisterStateServer(server, s)
	hawserv1.RegisterClusterServer(server, describing{})
	g := ServeGRPC(server, l)
	t.Cleanup(func() {
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		_ = g.Close(ended)
	})
	return l, s, func() *grpc.ClientConn {
		t.Helper()
		conn, err := grpc.NewClient(tcp.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
}

// work begins a call that lasts until the server lets it end.
func work(t *testing.T, conn *grpc.ClientConn) grpc.ServerStreamingClient[hawserv1.RestoreResponse] {
	t.Helper()
	stream, err := hawserv1.NewStateClient(conn).Restore(t.Context(), &hawserv1.RestoreRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return stream
}

func askStatus(t *testing.T, conn *grpc.ClientConn) {
	t.Helper()
	if _, err := hawserv1.NewClusterClient(conn).Status(t.Context(), &hawserv1.StatusRequest{}); err != nil {
		t.Fatalf("an operator does not get in: %v", err)
	}
}

// While all clients are busy, another client is refused at once, with a code that sends it to
// another node. An operator still gets in, however many clients are refused. Once a client is idle,
// the next call is accepted.
func TestConnLimiter_OneTooMany(t *testing.T) {
	l, s, connect := serveClients(t, 2)
	working := []grpc.ServerStreamingClient[hawserv1.RestoreResponse]{work(t, connect()), work(t, connect())}
	<-s.entered
	<-s.entered
	late := connect()
	for range spareSlots + 5 {
		late = connect()
		_, err := work(t, late).Recv()
		if got := wire.FromStatus(err); !errors.Is(got, hawser.ErrUnavailable) || !wire.Detailed(err) {
			t.Fatalf("a client too many got %v", err)
		}
	}
	askStatus(t, connect())
	l.mu.Lock()
	if l.refused != spareSlots+5 || l.regular != 2 || len(l.open) > 2+spareSlots {
		t.Errorf("%d calls were refused, %d clients have places, %d are connected", l.refused, l.regular, len(l.open))
	}
	l.mu.Unlock()

	close(s.leave)
	for _, call := range working {
		if _, err := call.Recv(); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
	}
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(time.Millisecond) {
		age(l)
		if _, err := work(t, late).Recv(); errors.Is(err, io.EOF) {
			break
		} else if time.Now().After(end) {
			t.Fatalf("the others are idle, and it still gets %v", err)
		}
	}
}

// age makes all connections appear idle for long enough to be evicted.
func age(l *ConnLimiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.open {
		c.idleSince.Add(-int64(minIdleToEvict))
	}
}

// A new client evicts the client that has been idle the longest. The evicted client reconnects with
// its next call.
func TestConnLimiter_EvictsIdleConnections(t *testing.T) {
	l, _, connect := serveClients(t, 3)
	conns := make([]*grpc.ClientConn, 10)
	for i := range conns {
		conns[i] = connect()
	}
	for range 3 {
		for _, conn := range conns {
			// A call that is written before the client notices the closed connection fails, and
			// package client retries it. This test covers the calls after that.
			conn.WaitForStateChange(t.Context(), connectivity.Ready)
			askStatus(t, conn)
			age(l)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.regular != 3 || len(l.open) != 3 || l.evicted != 27 {
		t.Errorf("%d clients have places, %d are connected, %d were closed", l.regular, len(l.open), l.evicted)
	}
}
