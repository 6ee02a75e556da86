// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import "context"

type ifMissingKey struct{}

// WithIfMissing returns a context whose saves require that the named agents have no version. The HTTP
// gateway passes the condition to package client this way.
func WithIfMissing(ctx context.Context, names []string) context.Context {
	if len(names) == 0 {
		return ctx
	}
	return context.WithValue(ctx, ifMissingKey{}, names)
}

// IfMissing returns the names that were passed to [WithIfMissing].
func IfMissing(ctx context.Context) []string {
	names, _ := ctx.Value(ifMissingKey{}).([]string)
	return names
}
