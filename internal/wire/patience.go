// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"
	"strconv"
	"time"

	"google.golang.org/grpc/metadata"
)

// patienceKey is the gRPC metadata key under which a stream says for how many milliseconds its
// caller waits while nothing moves.
const patienceKey = "hawser-patience"

// WithPatience returns a context whose calls tell the node how long their caller waits while nothing
// moves. A deadline cannot say that: it would also end a call that moves.
func WithPatience(ctx context.Context, d time.Duration) context.Context {
	return metadata.AppendToOutgoingContext(ctx, patienceKey, strconv.FormatInt(max(d.Milliseconds(), 0), 10))
}

// Patience returns what the caller of a server's context said by [WithPatience], but no more than most.
func Patience(ctx context.Context, most time.Duration) time.Duration {
	for _, value := range metadata.ValueFromIncomingContext(ctx, patienceKey) {
		if millis, err := strconv.ParseUint(value, 10, 32); err == nil {
			return min(time.Duration(millis)*time.Millisecond, most)
		}
	}
	return most
}
