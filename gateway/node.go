// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Leases belong to the caller, not to this process, which may exit at any time. Lease calls
// therefore go directly to the node and bypass package client, which would renew the leases itself.

const (
	// longestWait is the maximum time for which one long-polling request waits.
	longestWait = time.Minute
	firstPause  = 25 * time.Millisecond
	longPause   = 400 * time.Millisecond
)

// callNode retries a call until it succeeds, fails permanently or times out. Calls about leases,
// claims, locks and sessions are idempotent, so retries are safe.
func callNode[Req, Resp any](ctx context.Context, call func(context.Context, Req, ...grpc.CallOption) (Resp, error), req Req) (Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, client.DefaultRequestTimeout)
	defer cancel()
	for pause := firstPause; ; pause = min(2*pause, longPause) {
		resp, err := call(ctx, req)
		if err == nil {
			return resp, nil
		}
		err = wire.FromStatus(err)
		if hawser.CodeOf(err).Retry() == hawser.RetryNever || !async.Sleep(ctx, pause) {
			return resp, err
		}
	}
}

// poll calls try until it succeeds, it fails permanently, or d has passed. The context that try
// receives ends when poll stops waiting.
func poll[T any](ctx context.Context, s *Server, d millis, try func(waiting context.Context) (T, error)) (T, error) {
	waiting, cancel := s.waiting(ctx, d)
	defer cancel()
	for {
		found, err := try(waiting)
		if err == nil {
			return found, nil
		}
		if err = wire.FromStatus(err); hawser.CodeOf(err).Retry() == hawser.RetryNever || !async.Sleep(waiting, firstPause) {
			return found, err
		}
	}
}

// waiting returns a context that ends after d, or when this server closes.
func (s *Server) waiting(ctx context.Context, d millis) (context.Context, context.CancelFunc) {
	ctx, end := s.untilClosing(ctx)
	ctx, cancel := context.WithTimeout(ctx, min(time.Duration(d), longestWait))
	return ctx, func() { cancel(); end() }
}

// untilClosing returns a context that ends when this server closes.
func (s *Server) untilClosing(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(s.closing, cancel)
	return ctx, func() { stop(); cancel() }
}
