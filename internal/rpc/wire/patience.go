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

// Hurried is the patience that stands for a caller who gives up a save below 10 MB/s, although it
// moves. A node does not slow such a save below twice that rate.
const Hurried = 1200 * time.Millisecond

// WithPatience returns a context whose calls tell the node how long their caller waits while nothing
// moves. A deadline cannot say that: it would also end a call that moves.
func WithPatience(ctx context.Context, d time.Duration) context.Context {
	return metadata.AppendToOutgoingContext(ctx, patienceKey, strconv.FormatInt(max(d.Milliseconds(), 0), 10))
}

// Patience returns what the caller of a server's context said by [WithPatience], but no more than most.
func Patience(ctx context.Context, most time.Duration) time.Duration {
	if d, isSaid := PatienceOf(ctx); isSaid {
		return min(d, most)
	}
	return most
}

// PatienceOf returns what the caller of a server's context said first by [WithPatience], if it did.
func PatienceOf(ctx context.Context) (d time.Duration, isSaid bool) {
	for _, value := range metadata.ValueFromIncomingContext(ctx, patienceKey) {
		if millis, err := strconv.ParseUint(value, 10, 32); err == nil {
			return time.Duration(millis) * time.Millisecond, true
		}
	}
	return 0, false
}
