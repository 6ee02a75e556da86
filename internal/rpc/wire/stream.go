// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"

	"google.golang.org/grpc"
)

// Within is the stream of a server with another context, which an interceptor has made.
func Within(ctx context.Context, stream grpc.ServerStream) grpc.ServerStream {
	return within{stream, ctx}
}

type within struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // what grpc.ServerStream is made for
}

// Context implements grpc.ServerStream.
func (w within) Context() context.Context { return w.ctx }
