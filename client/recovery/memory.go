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
	// weighEvery is how often it is asked how much memory a process has.
	weighEvery = time.Second
	// almostAll is the share of its limit that leaves a process no room to work, and stalled
	// the share of its time that it may wait for memory: it thrashes then.
	almostAll, stalled = 0.95, 0.2
	// killedForMemory is added to the last words of a process that had no time for them.
	killedForMemory = "\nout of memory: the kernel has ended it"
)

// appetite is what the kernel says of the memory of a process, as of the last look.
type appetite struct {
	group  procfs.Cgroup
	memory procfs.Memory
}

func (a *appetite) look(files procfs.Files, id int) {
	a.group = files.GroupOf(strconv.Itoa(id))
	a.memory = a.group.Memory()
}

// hasKilled reports whether the kernel has ended processes of the group since then, for want
// of memory.
func (a *appetite) hasKilled() bool { return a.group.Memory().Kills > a.memory.Kills }

// shortage returns what says that there is too little memory, "" for nothing.
func (a *appetite) shortage() string {
	m := a.memory
	if float64(m.Taken) > almostAll*float64(m.Limit) {
		return fmt.Sprintf("%d of %d MiB are taken", m.Taken>>20, m.Limit>>20)
	}
	if m.Stalled > stalled {
		return fmt.Sprintf("nothing could work for %.0f %% of the time", 100*m.Stalled)
	}
	return ""
}

// weigh looks at the memory of the process until ctx ends.
func (c *Child) weigh(ctx context.Context) {
	for ctx.Err() == nil {
		async.Sleep(ctx, weighEvery)
		c.mu.Lock()
		r := c.run
		runs := r.exit == nil
		c.mu.Unlock()
		if !runs || r.process == nil {
			continue
		}
		var now appetite
		now.look(c.files, r.process.Pid)
		c.mu.Lock()
		if r.exit == nil {
			r.memory = now
		}
		c.mu.Unlock()
	}
}
