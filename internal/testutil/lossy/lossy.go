// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package lossy drops requests, or the answers to executed calls, so that tests can check how a
// client reacts.
package lossy

import (
	"context"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Dropper is a client interceptor that drops responses. The zero value drops nothing.
type Dropper struct{ loses atomic.Pointer[string] }

// Lose drops all later responses of one method, such as "Save". An empty method stops dropping.
func (l *Dropper) Lose(method string) { l.loses.Store(&method) }

// Option returns the option to add to the client's Config.DialOptions.
func (l *Dropper) Option() grpc.DialOption {
	return grpc.WithUnaryInterceptor(func(
		ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
	) error {
		err := invoke(ctx, method, req, reply, conn, opts...)
		if lost := l.loses.Load(); lost != nil && *lost != "" && strings.HasSuffix(method, "/"+*lost) {
			return status.Error(codes.Unavailable, "the answer is lost")
		}
		return err
	})
}
