// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"context"
	"fmt"
	"runtime/metrics"

	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// Memory returns a check that fails when the Go runtime holds more memory than so many
// bytes: what it has from the system, less what it has given back, which is what
// GOMEMLIMIT means too. Memory that C code or mappings take is not in it. It stops
// nothing and costs microseconds.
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
			return 0 // a runtime that does not tell
		}
	}
	return samples[0].Value.Uint64() - samples[1].Value.Uint64()
}

// MemoryShare returns a check that fails when more than a share of the memory is taken, such as
// 0.9. In a container, or any other cgroup with a limit, it counts what all processes in it
// take of that limit, files that are cached left out: there the kernel ends one of them. Without
// a limit it counts what the Go runtime of this process holds of the machine's memory, as
// [Memory] does. Where neither is known, as on systems other than Linux, it never fails.
func MemoryShare(share float64) func(context.Context) error {
	return memoryShare(share, "/")
}

// memoryShare reads the files of the kernel below a root.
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
