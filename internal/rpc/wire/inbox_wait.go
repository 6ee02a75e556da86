// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import "context"

type noInboxWaitKey struct{}

// WithoutInboxWait returns a context whose calls fail at once if a recipient's inbox is full. Package
// client otherwise retries them until they time out. A served agent uses it to wait without its slot.
func WithoutInboxWait(ctx context.Context) context.Context {
	return context.WithValue(ctx, noInboxWaitKey{}, true)
}

// WaitsForInbox reports whether a call is retried while a recipient's inbox is full.
func WaitsForInbox(ctx context.Context) bool { return ctx.Value(noInboxWaitKey{}) == nil }
