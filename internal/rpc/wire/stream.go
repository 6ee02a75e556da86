// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"

	"google.golang.org/grpc"
)

// Within returns stream with its context replaced by ctx, for use in interceptors.
func Within(ctx context.Context, stream grpc.ServerStream) grpc.ServerStream {
	return contextStream{stream, ctx}
}

type contextStream struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // grpc.ServerStream requires it
}

// Context implements grpc.ServerStream.
func (w contextStream) Context() context.Context { return w.ctx }
