// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// targetGarbage is the number of bytes by which a medium-sized heap may grow between two
	// garbage collections.
	targetGarbage = 128 << 20
	// minMemoryLimit is the lower bound of the soft memory limit, unless the machine is small.
	minMemoryLimit = 1280 << 20
)

// gcSettings holds the settings of Go's garbage collector.
type gcSettings struct {
	percent int
	limit   int64
}

// gcSettingsFor returns the garbage collector settings for a process with used bytes of live heap
// and stacks, on a machine or in a cgroup with the given bytes of memory (0 if unknown). The memory
// limit always exceeds used, because the collector would otherwise run continuously.
func gcSettingsFor(used uint64, memory int64) gcSettings {
	percent := min(100, max(25, 100*targetGarbage/max(used, 1)))
	limit := int64(minMemoryLimit)
	if memory > 0 {
		limit = min(limit, memory/3*2) // leave a third of the memory for the operating system's page cache
	}
	return gcSettings{int(percent), max(limit, int64(used+used/4))}
}

// set applies the settings, and returns the previous ones. It briefly stops all goroutines.
func (r gcSettings) set(keepPercent bool) gcSettings {
	if !keepPercent {
		r.percent = debug.SetGCPercent(r.percent)
	}
	r.limit = debug.SetMemoryLimit(r.limit)
	return r
}

// tuneGC keeps adjusting the garbage collector with gcSettingsFor until end is called. With Go's
// defaults the heap would grow to twice the live size. That would waste 300 MB with a million
// agents, and a gigabyte with large states. If keepPercent is true, tuneGC sets only the memory
// limit.
func tuneGC(ctx context.Context, keepPercent bool) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	memory := availableMemory()
	current := gcSettingsFor(0, memory)
	before := current.set(keepPercent)
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	var watching sync.WaitGroup
	watching.Go(func() {
		async.Every(ctx, 250*time.Millisecond, func() {
			metrics.Read(samples)
			if next := gcSettingsFor(samples[0].Value.Uint64()+samples[1].Value.Uint64(), memory); next != current {
				current = next
				next.set(keepPercent)
			}
		})
	})
	return func() {
		cancel()
		watching.Wait()
		before.set(keepPercent)
	}
}
