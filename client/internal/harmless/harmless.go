// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package harmless marks calls that create something, but that cause no damage if they reach the
// wrong cluster. An example is the lock through which the members of a pool find each other,
// because no other program uses that lock's name.
package harmless

import "context"

type key struct{}

// Mark returns a context that marks all calls made with it as harmless even if the client is
// connected to the wrong cluster.
func Mark(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Is reports whether ctx was marked with [Mark].
func Is(ctx context.Context) bool { return ctx.Value(key{}) != nil }
