// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"runtime"

	"google.golang.org/grpc/stats"
)

// yielding lets other goroutines run before gRPC retries a call by itself. While another goroutine
// closes the connection, gRPC retries without blocking. The simulator preempts no goroutine, so that
// loop would never end there.
type yielding struct{}

func (yielding) HandleRPC(_ context.Context, event stats.RPCStats) {
	if begin, ok := event.(*stats.Begin); ok && begin.IsTransparentRetryAttempt {
		runtime.Gosched()
	}
}

func (yielding) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (yielding) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (yielding) HandleConn(context.Context, stats.ConnStats)                       {}
