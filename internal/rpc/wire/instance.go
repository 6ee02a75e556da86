// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// InstanceKey is the gRPC metadata key for the calling instance. It is a binary key, so the value
// may be any text.
const InstanceKey = "hawser-instance-bin"

// WithInstance returns a context whose outgoing calls name instance as the caller, unless ctx
// already names one.
func WithInstance(ctx context.Context, instance string) context.Context {
	if out, _ := metadata.FromOutgoingContext(ctx); instance == "" || len(out.Get(InstanceKey)) > 0 {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, InstanceKey, instance)
}

// Instance returns the calling instance of an incoming call, or "" if it names none.
func Instance(ctx context.Context) string {
	if values := metadata.ValueFromIncomingContext(ctx, InstanceKey); len(values) > 0 {
		return values[0]
	}
	return ""
}
