// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// A caller cannot see whether its request moves: buffers on the way take megabytes at once, and a node
// works on a large state before it answers. So a caller names its request in the header Progress-Id, and
// asks on another connection before it gives up. Interim answers (102) would be simpler, but fetch does
// not show them, and some proxies take them for the final answer.

// sentAhead is more than the messages that a stream takes although nobody reads them.
const sentAhead = 8

// progress tells how long one request has stood still. A request stands still while it waits for its
// caller or for the cluster, and not while this server computes. A nil progress notes nothing.
type progress struct {
	mu    sync.Mutex
	since time.Time // guarded by mu; zero while the request does not wait
}

type progressKey struct{}

func progressOf(ctx context.Context) *progress {
	p, _ := ctx.Value(progressKey{}).(*progress)
	return p
}

// wait begins a wait, unless one goes on.
func (p *progress) wait() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.since.IsZero() {
		p.since = time.Now()
	}
}

// moved ends a wait.
func (p *progress) moved() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.since = time.Time{}
}

// answered ends a wait for the node, unless the call will be repeated.
func (p *progress) answered(err error) {
	if err == nil || errors.Is(err, io.EOF) || wire.Detailed(err) && hawser.CodeOf(wire.FromStatus(err)).Retry() == hawser.RetryNever {
		p.moved()
	}
}

func (p *progress) still() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.since.IsZero() {
		return 0
	}
	return time.Since(p.since)
}

// track returns r with a progress if it names one, and what ends that. The caller holds a share, which
// bounds how many there are.
func (s *Server) track(r *http.Request) (_ *http.Request, end func()) {
	var id nonce
	if text := r.Header.Get("Progress-Id"); text == "" || id.UnmarshalText([]byte(text)) != nil {
		if r.ContentLength > piece && r.Header.Get("Idempotency-Key") != "" { // an SDK that cannot ask, and gives up by the clock
			r = r.WithContext(wire.WithPatience(r.Context(), wire.Hurried))
		}
		return r, func() {}
	}
	p := &progress{}
	s.tracked.Store(id, p)
	return r.WithContext(context.WithValue(r.Context(), progressKey{}, p)), func() { s.tracked.CompareAndDelete(id, p) }
}

type progressRequest struct {
	ID nonce `path:"id" doc:"the 32 random hex digits in the header Progress-Id of a request that sends or restores states"`
}

type progressAnswer struct {
	Still int64 `json:"still_ms" doc:"how long the request has waited for its caller or for the cluster without a byte moving"`
}

func (s *Server) showProgress(_ context.Context, in *progressRequest) (*progressAnswer, error) {
	found, _ := s.tracked.Load(in.ID)
	p, ok := found.(*progress)
	if !ok {
		return nil, &hawser.Error{Code: hawser.CodeNotFound, Op: "progress", Msg: "this node works on no request with this Progress-Id"}
	}
	return &progressAnswer{p.still().Milliseconds()}, nil
}

// trackCall is a grpc.UnaryClientInterceptor that tells the progress of a request about its calls.
func trackCall(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	p := progressOf(ctx)
	if p == nil {
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	p.wait()
	err := invoke(ctx, method, req, reply, conn, opts...)
	p.answered(err)
	return err
}

// trackStream is trackCall for streams.
func trackStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	p := progressOf(ctx)
	p.wait()
	stream, err := open(ctx, desc, conn, method, opts...)
	if p == nil || err != nil {
		return stream, err
	}
	return &trackedStream{ClientStream: stream, progress: p}, nil
}

type trackedStream struct {
	grpc.ClientStream
	progress *progress
	sent     int
}

// SendMsg implements grpc.ClientStream.
func (s *trackedStream) SendMsg(m any) error {
	s.progress.wait()
	err := s.ClientStream.SendMsg(m)
	if s.sent++; err == nil && s.sent > sentAhead {
		s.progress.moved()
	}
	return err //nolint:wrapcheck // gRPC's own
}

// RecvMsg implements grpc.ClientStream.
func (s *trackedStream) RecvMsg(m any) error {
	s.progress.wait()
	err := s.ClientStream.RecvMsg(m)
	s.progress.answered(err)
	return err //nolint:wrapcheck // gRPC's own
}
