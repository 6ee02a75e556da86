// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package yield keeps gRPC's transparent retries from hanging a simulation.
//
// While another goroutine closes a connection, gRPC retries a call in a loop that never blocks. The
// simulator preempts no goroutine, and virtual time advances only when all goroutines block, so that
// loop would never end there.
package yield

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/hawserdb/hawser/internal/async"
)

// maxSpins is the number of retries at one virtual instant after which a retry sleeps. Earlier retries
// only yield, because gRPC holds a mutex, and a goroutine that waits for a mutex stops virtual time.
const maxSpins = 1000

// OnRetry returns a dial option that lets other goroutines run before each transparent retry, and lets
// time advance if the retries do not end. The option has no effect unless time is simulated.
func OnRetry() grpc.DialOption {
	if !async.VirtualTime {
		return grpc.EmptyDialOption{}
	}
	return grpc.WithStatsHandler(&handler{})
}

type handler struct {
	instant atomic.Int64 // the time of the last retry, in nanoseconds
	spins   atomic.Int64 // counts the retries since the virtual clock last advanced
}

func (h *handler) HandleRPC(_ context.Context, event stats.RPCStats) {
	if begin, ok := event.(*stats.Begin); !ok || !begin.IsTransparentRetryAttempt {
		return
	}
	if now := time.Now().UnixNano(); h.instant.Swap(now) != now {
		h.spins.Store(0)
	}
	if h.spins.Add(1) < maxSpins {
		runtime.Gosched()
		return
	}
	time.Sleep(10 * time.Millisecond)
}

func (*handler) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*handler) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*handler) HandleConn(context.Context, stats.ConnStats)                       {}
