// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

type noInboxWaitKey struct{}

// WithoutInboxWait returns a context whose calls fail at once if a recipient's inbox is full. Package
// client otherwise retries them until they time out. A served agent uses it to wait without its slot.
func WithoutInboxWait(ctx context.Context) context.Context {
	return context.WithValue(ctx, noInboxWaitKey{}, true)
}

// WaitsForInbox reports whether a call is retried while a recipient's inbox is full.
func WaitsForInbox(ctx context.Context) bool { return ctx.Value(noInboxWaitKey{}) == nil }

// FullInboxError is the refusal of a save by another agent's full inbox.
type FullInboxError struct {
	Err *hawser.Error
	// Need is the value for PostponeRequest.Inbox. Nodes before 0.10.0 leave it nil.
	Need *hawserv1.InboxNeed
	// HoldsLimit is set if the recipient waits for a concurrency limit under which the saving agent's claim
	// counts. The inbox stays full until one such claim ends.
	HoldsLimit bool
}

// Error implements error.
func (e *FullInboxError) Error() string { return e.Err.Error() }

// Unwrap returns the refusal.
func (e *FullInboxError) Unwrap() error { return e.Err }
