// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// maxRefused limits the refused connections that are open. Further ones are closed without a response.
	maxRefused = 64
	// refusalTimeout limits each request on a refused connection, and the wait for the next request.
	refusalTimeout = 5 * time.Second
)

// refusals responds to every HTTP request and gRPC call on a refused connection with the reason, as the
// error "permission denied". It is the listener of its own HTTP server.
type refusals struct {
	server *http.Server
	// slots has an element for each open connection. waiting has the same capacity, so a send never blocks.
	slots   chan struct{}
	waiting chan net.Conn
	closed  chan struct{}
	serving sync.WaitGroup
}

type refusedConn struct {
	net.Conn
	reason  string
	release func()
}

// Close implements net.Conn.
func (c *refusedConn) Close() error {
	c.release()
	return c.Conn.Close()
}

type refusedConnKey struct{}

func refusalReason(ctx context.Context) string {
	if conn, ok := ctx.Value(refusedConnKey{}).(*refusedConn); ok {
		return conn.reason
	}
	return "the connection was refused"
}

func startRefusals() *refusals {
	r := &refusals{slots: make(chan struct{}, maxRefused), waiting: make(chan net.Conn, maxRefused), closed: make(chan struct{})}
	calls := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		return wire.ToStatus(&hawser.Error{Code: hawser.CodePermissionDenied, Op: "connect", Msg: refusalReason(stream.Context())}, wire.Leader{})
	}))
	r.server = &http.Server{
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, refusedConnKey{}, conn)
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			if request.ProtoMajor == 2 && strings.HasPrefix(request.Header.Get("Content-Type"), "application/grpc") {
				calls.ServeHTTP(w, request)
				return
			}
			gateway.Off(refusalReason(request.Context())).ServeHTTP(w, request)
		}),
		Protocols:   new(http.Protocols),
		ReadTimeout: refusalTimeout, WriteTimeout: refusalTimeout,
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError), // other users must not fill the node's log
	}
	r.server.Protocols.SetHTTP1(true)
	r.server.Protocols.SetUnencryptedHTTP2(true)
	r.serving.Go(func() { _ = r.server.Serve(r) }) // Serve returns when the server is closed
	return r
}

// add takes ownership of conn. It never blocks.
func (r *refusals) add(conn net.Conn, reason string) {
	select {
	case r.slots <- struct{}{}:
		r.waiting <- &refusedConn{conn, reason, sync.OnceFunc(func() { <-r.slots })}
	default:
		_ = conn.Close()
	}
}

// stop closes all refused connections. It must follow the last call of add.
func (r *refusals) stop() {
	_ = r.server.Close()
	r.serving.Wait()
	for range len(r.waiting) {
		_ = (<-r.waiting).Close()
	}
}

// Accept implements net.Listener.
func (r *refusals) Accept() (net.Conn, error) {
	select {
	case conn := <-r.waiting:
		return conn, nil
	case <-r.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. The HTTP server calls it exactly once.
func (r *refusals) Close() error {
	close(r.closed)
	return nil
}

// Addr implements net.Listener.
func (r *refusals) Addr() net.Addr { return new(net.TCPAddr) }
