// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package harmless marks calls that create something but do no harm in the wrong cluster. For
// example, the lock through which members of a pool find each other has a name that no other
// program uses.
package harmless

import "context"

type key struct{}

// Mark returns a context whose calls are harmless.
func Mark(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Is reports whether the calls of ctx are harmless.
func Is(ctx context.Context) bool { return ctx.Value(key{}) != nil }
