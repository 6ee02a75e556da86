// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import "context"

// untilOutputCloses returns ctx, because Windows has no SIGPIPE.
func untilOutputCloses(ctx context.Context) (_ context.Context, stop func()) { return ctx, func() {} }
