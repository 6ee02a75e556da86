// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// usualGarbage is the garbage that a medium-sized heap may accumulate between collections.
	usualGarbage = 128 << 20
	// leastMemoryLimit is the lower bound of the soft memory limit.
	leastMemoryLimit = 1280 << 20
)

// garbageRule holds the settings of Go's garbage collector.
type garbageRule struct {
	percent int
	limit   int64
}

// garbageRuleFor returns the settings for a process whose live heap and stacks take used bytes. The
// limit is always above used, because the collector runs continuously at its limit.
func garbageRuleFor(used uint64) garbageRule {
	percent := min(100, max(25, 100*usualGarbage/max(used, 1)))
	return garbageRule{int(percent), int64(max(leastMemoryLimit, used+used/4))}
}

// set applies the settings, and returns the previous ones. It briefly stops all goroutines.
func (r garbageRule) set(keepPercent bool) garbageRule {
	if !keepPercent {
		r.percent = debug.SetGCPercent(r.percent)
	}
	r.limit = debug.SetMemoryLimit(r.limit)
	return r
}

// boundGarbage keeps adjusting the garbage collector with gcSettingsFor until end is called. By
// default the heap grows to twice the live size, which wastes 300 MB with a million agents, and a
// gigabyte with large states. If keepPercent is true, only the memory limit is set.
func boundGarbage(ctx context.Context, keepPercent bool) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	current := garbageRuleFor(0)
	before := current.set(keepPercent)
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	var watching sync.WaitGroup
	watching.Go(func() {
		async.Every(ctx, 250*time.Millisecond, func() {
			metrics.Read(samples)
			if next := garbageRuleFor(samples[0].Value.Uint64() + samples[1].Value.Uint64()); next != current {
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
