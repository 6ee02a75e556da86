// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"
	"strconv"
	"time"

	"google.golang.org/grpc/metadata"
)

// idleTimeoutKey is the gRPC metadata key for a stream's idle timeout: the milliseconds that the
// caller waits without progress.
const idleTimeoutKey = "hawser-patience"

// Hurried is the idle timeout that marks a caller that abandons a save slower than 10 MB/s, even if
// it is making progress. A node does not throttle such a save below twice that rate.
const Hurried = 1200 * time.Millisecond

// WithPatience returns a context whose outgoing calls send the idle timeout d to the node. A
// deadline cannot express this, because it would also end a call that is making progress.
func WithPatience(ctx context.Context, d time.Duration) context.Context {
	return metadata.AppendToOutgoingContext(ctx, idleTimeoutKey, strconv.FormatInt(max(d.Milliseconds(), 0), 10))
}

// Patience returns the idle timeout of an incoming call, capped at limit. It returns limit if the
// caller did not use [WithPatience].
func Patience(ctx context.Context, limit time.Duration) time.Duration {
	if d, ok := PatienceOf(ctx); ok {
		return min(d, limit)
	}
	return limit
}

// PatienceOf returns the first idle timeout that the caller set with [WithPatience], and reports
// whether there is one.
func PatienceOf(ctx context.Context) (d time.Duration, ok bool) {
	for _, value := range metadata.ValueFromIncomingContext(ctx, idleTimeoutKey) {
		if millis, err := strconv.ParseUint(value, 10, 32); err == nil {
			return time.Duration(millis) * time.Millisecond, true
		}
	}
	return 0, false
}
