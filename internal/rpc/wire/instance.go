// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// InstanceKey is the gRPC metadata key under which a call names the instance that makes it. gRPC
// encodes its value: it may hold any text.
const InstanceKey = "hawser-instance-bin"

// WithInstance returns a context whose calls name the instance that makes them, unless they name one.
func WithInstance(ctx context.Context, instance string) context.Context {
	if out, _ := metadata.FromOutgoingContext(ctx); instance == "" || len(out.Get(InstanceKey)) > 0 {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, InstanceKey, instance)
}

// Instance returns the instance that makes the call of a server's context, "" if it does not say so.
func Instance(ctx context.Context) string {
	if values := metadata.ValueFromIncomingContext(ctx, InstanceKey); len(values) > 0 {
		return values[0]
	}
	return ""
}
