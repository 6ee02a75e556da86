// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"context"
	"fmt"
	"runtime/metrics"

	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// Memory returns a check that fails when the Go runtime holds more than limit bytes. Like
// GOMEMLIMIT, it counts the memory obtained from the system minus the memory released. It does not
// count memory of C code or of mappings. The check does not stop the world, and takes microseconds.
func Memory(limit uint64) func(context.Context) error {
	return func(ctx context.Context) error {
		held := held()
		Measured(ctx, "bytes", float64(held))
		if held > limit {
			return fmt.Errorf("%d MiB are held, more than %d MiB", held>>20, limit>>20)
		}
		return nil
	}
}

// held returns the bytes that the runtime holds.
func held() uint64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	for _, s := range samples {
		if s.Value.Kind() != metrics.KindUint64 {
			return 0 // the runtime does not support the metric
		}
	}
	return samples[0].Value.Uint64() - samples[1].Value.Uint64()
}

// MemoryShare returns a check that fails when more than the fraction share of the memory is in use,
// for example 0.9. In a container or another cgroup with a limit, it compares the usage of all
// processes in the cgroup, excluding the page cache, with that limit, at which the kernel would
// kill a process. Without a limit, it compares the Go runtime's memory (see [Memory]) with the
// machine's memory. If neither is known, as on systems other than Linux, the check never fails.
func MemoryShare(share float64) func(context.Context) error {
	return memoryShare(share, "/")
}

// memoryShare implements MemoryShare, reading the kernel's files under root.
func memoryShare(share float64, root string) func(context.Context) error {
	return func(ctx context.Context) error {
		if !(share > 0 && share <= 1) {
			return fmt.Errorf("a share of %v must lie above 0 and be at most 1", share)
		}
		m := procfs.Files(root).GroupOf("self").Memory()
		of, taken, limit := "container's", m.Taken, m.Limit
		if !m.IsBounded {
			of, taken = "machine's", held()
		}
		Measured(ctx, "bytes", float64(taken))
		if limit == 0 {
			return nil
		}
		Measured(ctx, "share", float64(taken)/float64(limit))
		if float64(taken) > share*float64(limit) {
			return fmt.Errorf("%d of the %s %d MiB are taken, more than %g %%", taken>>20, of, limit>>20, 100*share)
		}
		return nil
	}
}
