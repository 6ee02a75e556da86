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

// Line is the way of a client to the nodes. Its zero value loses nothing.
type Line struct{ loses atomic.Pointer[string] }

// Lose has the answers of one method lost from now on, such as "Save"; "" of none.
func (l *Line) Lose(method string) { l.loses.Store(&method) }

// Option is for the client's Config.DialOptions.
func (l *Line) Option() grpc.DialOption {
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
