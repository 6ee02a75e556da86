// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"fmt"

	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/fsm"
)

// Defaults and bounds of [Resources].
const (
	DefaultCacheSize = 512 << 20
	MinCacheSize     = 16 << 20
	DefaultCopyRate  = 64 << 20
	MinCopyRate      = 1 << 20
)

// Resources limits the memory of a node's caches and rebuilds, and the rates of its background copies. A zero
// field selects its default.
type Resources struct {
	// CacheSize is the total size of the node's caches and write buffers, in bytes.
	CacheSize int64
	// BackupRate is the maximum rate at which a scheduled backup reads the store, in bytes per
	// second.
	BackupRate int64
	// CatchUpRate is the maximum rate at which this node sends its store to new or lagging members,
	// in bytes per second for all of them together.
	CatchUpRate int64
	// Memory is the memory that the node may use, in bytes. The node does not rebuild a version that
	// would not fit. Default: no limit.
	Memory int64
}

// ResourcesFor returns suitable limits for a node that may use the given bytes of memory and
// number of CPUs. A memory size of 0 means that the size is unknown.
func ResourcesFor(memory int64, cpus int) Resources {
	rate := min(max(DefaultCopyRate, int64(cpus)*32<<20), 1<<30)
	r := Resources{CacheSize: DefaultCacheSize, BackupRate: rate, CatchUpRate: rate, Memory: memory}
	if memory > 0 {
		// The rest of the memory is for calls in progress and for the kernel's page cache.
		r.CacheSize = min(max(2*MinCacheSize, memory/cacheDivisor), 16<<30)
	}
	return r
}

func (r Resources) withDefaults() Resources {
	return Resources{cmp.Or(r.CacheSize, DefaultCacheSize), cmp.Or(r.BackupRate, DefaultCopyRate), cmp.Or(r.CatchUpRate, DefaultCopyRate), r.Memory}
}

const (
	// By default, the caches take 1/cacheDivisor of the memory.
	cacheDivisor = 8
	// baseMemory is the memory that a node needs besides its caches and its rebuilds of large versions.
	baseMemory = 128 << 20
)

// rebuildBudget returns the memory for rebuilds of large versions, in bytes.
func (r Resources) rebuildBudget() int64 {
	if r.Memory <= 0 {
		return scrub.Unlimited
	}
	return max(r.Memory-r.CacheSize-baseMemory, 0)
}

// memoryFor returns the memory with which the node would have the given budget for rebuilds, whether its
// caches keep their size or grow by default.
func (r Resources) memoryFor(budget int64) int64 {
	rest := budget + baseMemory
	return rest + max(r.CacheSize, rest/(cacheDivisor-1)+1)
}

func (r Resources) validate() (errs []error) {
	for _, s := range []struct {
		flag       string
		value, min int64
	}{{"cache-size", r.CacheSize, MinCacheSize}, {"backup-rate", r.BackupRate, MinCopyRate}, {"catch-up-rate", r.CatchUpRate, MinCopyRate}} {
		if s.value < s.min {
			errs = append(errs, fmt.Errorf("--%s %d: must be at least %dMiB; a number without a unit is in bytes", s.flag, s.value, s.min>>20))
		}
	}
	return errs
}

// storeOptions divides the cache size among the caches of the store. An eighth goes to the engine's
// blocks, an eighth to its two memtables, a quarter to agent records, and up to half to the records
// that deltas need. A memtable has between 8 and 32 MiB: a smaller one causes too many compactions,
// and a larger one lengthens the replay after a crash.
func (c Config) storeOptions() fsm.Options {
	size := c.Resources.CacheSize
	return fsm.Options{
		CacheBytes:    cmp.Or(c.Tuning.CacheBytes, size/8),
		MemTableBytes: cmp.Or(c.Tuning.MemTableBytes, min(max(8<<20, size/16), 32<<20)),
		AgentBytes:    int(min(size/4, 1<<30)),
	}
}
