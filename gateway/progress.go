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

// A caller cannot see whether its request is progressing: network buffers absorb megabytes at once,
// and a node processes a large state before it responds. So the caller names its request in the
// Progress-Id header, and checks on another connection before it gives up. Interim responses (102)
// would be simpler, but fetch hides them and some proxies treat them as final.

// maxBufferedMessages exceeds the number of messages that a gRPC stream can buffer. Once this many messages
// were sent, the receiver must have read some of them.
const maxBufferedMessages = 8

// progress tracks how long a request has been stalled. A request is stalled while it waits for its
// caller or the cluster, but not while this server computes. A nil progress records nothing.
type progress struct {
	mu    sync.Mutex
	since time.Time // guarded by mu; zero while the request does not wait
}

type progressKey struct{}

func progressOf(ctx context.Context) *progress {
	p, _ := ctx.Value(progressKey{}).(*progress)
	return p
}

// wait records that the request has started to wait, unless it is already waiting.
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

// moved records that the request has made progress and no longer waits.
func (p *progress) moved() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.since = time.Time{}
}

// answered records that a call to the node has returned err. This counts as progress for the
// request, unless the call will be retried.
func (p *progress) answered(err error) {
	if err == nil || errors.Is(err, io.EOF) || wire.Detailed(err) && hawser.CodeOf(wire.FromStatus(err)).Retry() == hawser.RetryNever {
		p.moved()
	}
}

func (p *progress) stalledFor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.since.IsZero() {
		return 0
	}
	return time.Since(p.since)
}

// track tracks the progress of a request that has a Progress-Id header, until end is called. The
// caller must hold a reservation, which bounds the number of tracked requests.
func (s *Server) track(r *http.Request) (_ *http.Request, end func()) {
	var id nonce
	if text := r.Header.Get("Progress-Id"); text == "" || id.UnmarshalText([]byte(text)) != nil {
		if r.ContentLength > initialBufferSize && r.Header.Get("Idempotency-Key") != "" { // the caller is probably an SDK that uses a fixed timeout and cannot poll for progress
			r = r.WithContext(wire.WithIdleTimeout(r.Context(), wire.ShortIdleTimeout))
		}
		return r, func() {}
	}
	p := &progress{}
	s.tracked.Store(id, p)
	return r.WithContext(context.WithValue(r.Context(), progressKey{}, p)), func() { s.tracked.CompareAndDelete(id, p) }
}

type progressRequest struct {
	ID nonce `path:"id" doc:"the Progress-Id header (32 random hex digits) of a request that saves or restores states"`
}

type progressAnswer struct {
	Still int64 `json:"still_ms" doc:"time since the request last transferred data to or from the caller or the cluster"`
}

func (s *Server) showProgress(_ context.Context, in *progressRequest) (*progressAnswer, error) {
	found, _ := s.tracked.Load(in.ID)
	p, ok := found.(*progress)
	if !ok {
		return nil, &hawser.Error{Code: hawser.CodeNotFound, Op: "progress", Msg: "this node has no active request with this Progress-Id"}
	}
	return &progressAnswer{p.stalledFor().Milliseconds()}, nil
}

// trackCall is a grpc.UnaryClientInterceptor that records each call in the request's progress.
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

// trackStream is the equivalent of trackCall for streaming calls.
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
	if s.sent++; err == nil && s.sent > maxBufferedMessages {
		s.progress.moved()
	}
	return err //nolint:wrapcheck // gRPC errors must pass through unchanged
}

// RecvMsg implements grpc.ClientStream.
func (s *trackedStream) RecvMsg(m any) error {
	s.progress.wait()
	err := s.ClientStream.RecvMsg(m)
	s.progress.answered(err)
	return err //nolint:wrapcheck // gRPC errors must pass through unchanged
}
