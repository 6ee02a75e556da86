// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/proc/procfs"
)

const (
	// memoryPollInterval is the interval for sampling a process's memory use.
	memoryPollInterval = time.Second
	// A process is short of memory if it uses more than the fraction maxMemoryUse of its limit. It
	// is also short of memory if it thrashes, which means that it spends more than the fraction
	// maxMemoryStall of its time waiting for memory.
	maxMemoryUse, maxMemoryStall = 0.95, 0.2
	// killedForMemory is appended to the output of a process that the OOM killer terminated,
	// because such a process cannot report the cause itself.
	killedForMemory = "\nout of memory: the kernel has ended it"
)

// memorySample holds the kernel's latest memory statistics for a process.
type memorySample struct {
	group  procfs.Cgroup
	memory procfs.Memory
}

func (a *memorySample) update(files procfs.Files, id int) {
	a.group = files.GroupOf(strconv.Itoa(id))
	a.memory = a.group.Memory()
}

// hasKilled reports whether the OOM killer has terminated a process of the cgroup since the sample.
func (a *memorySample) hasKilled() bool { return a.group.Memory().Kills > a.memory.Kills }

// shortage describes the signs of memory pressure, or returns "".
func (a *memorySample) shortage() string {
	m := a.memory
	if float64(m.Used) > maxMemoryUse*float64(m.Limit) {
		return fmt.Sprintf("%d of %d MiB are taken", m.Used>>20, m.Limit>>20)
	}
	if m.Stalled > maxMemoryStall {
		return fmt.Sprintf("nothing could work for %.0f %% of the time", 100*m.Stalled)
	}
	return ""
}

// pollMemory samples the memory use of the process until ctx ends.
func (c *Child) pollMemory(ctx context.Context) {
	for ctx.Err() == nil {
		async.Sleep(ctx, memoryPollInterval)
		c.mu.Lock()
		r := c.run
		runs := r.exit == nil
		c.mu.Unlock()
		if !runs || r.process == nil {
			continue
		}
		var now memorySample
		now.update(c.files, r.process.Pid)
		c.mu.Lock()
		if r.exit == nil {
			r.memory = now
		}
		c.mu.Unlock()
	}
}
