// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/loop"
)

// leastMemoryLimit is the memory up to which Go's garbage collector works as usual.
const leastMemoryLimit = 1280 << 20

// memoryLimit returns the soft limit for a process that uses so many bytes. It is always above
// them: at its limit the collector would run without a pause.
func memoryLimit(used uint64) int64 { return int64(max(leastMemoryLimit, used+used/4)) }

// boundGarbage keeps Go's soft memory limit at [memoryLimit] until end is called. Without a limit the
// heap grows to twice what is in use, which beside large states is a gigabyte of garbage.
func boundGarbage(ctx context.Context) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	before := debug.SetMemoryLimit(leastMemoryLimit)
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	var watching sync.WaitGroup
	watching.Go(func() {
		loop.Every(ctx, 250*time.Millisecond, func() {
			metrics.Read(samples)
			debug.SetMemoryLimit(memoryLimit(samples[0].Value.Uint64() + samples[1].Value.Uint64()))
		})
	})
	return func() {
		cancel()
		watching.Wait()
		debug.SetMemoryLimit(before)
	}
}
