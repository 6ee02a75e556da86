// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import "context"

type requeueKey struct{}

// WithoutRequeue returns a context in which an outage ends the wait for a claim or lock. A command uses
// it to report the outage, and to apply its own policy for retries.
func WithoutRequeue(ctx context.Context) context.Context {
	return context.WithValue(ctx, requeueKey{}, true)
}

// MayRequeue reports whether an interrupted wait may continue under ctx.
func MayRequeue(ctx context.Context) bool { return ctx.Err() == nil && ctx.Value(requeueKey{}) == nil }
