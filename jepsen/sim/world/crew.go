// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync"

	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/jepsen/sim/goruntime"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// crew is a process with every second client, which faults pause and kill. As in jepsen, it has no clients
// of workloads that are workload.Together.
type crew struct {
	group  *goruntime.Group
	host   *simnet.Host
	cancel context.CancelFunc
}

// lives is how much higher the ids of clients are than in the crew before.
const lives = 10_000

// superviseCrews runs one crew after the other, until ctx ends. It returns when all clients have ended.
func (w *world) superviseCrews(ctx context.Context) {
	var members sync.WaitGroup
	for life := 0; ctx.Err() == nil; life++ {
		living, cancel := context.WithCancel(ctx)
		c := &crew{group: goruntime.NewGroup(100 - w.Drift), host: w.net.Host(clientIP(lives + life)), cancel: cancel}
		w.crew.Store(c)
		site := w.trial.Site
		site.Connect = func(ctx context.Context, _ int, address string) (net.Conn, error) {
			return c.host.DialContext(ctx, "tcp", address)
		}
		for i, load := range w.workloads(site) {
			_, together := load.(workload.Together)
			for turn := 1; turn < w.trial.Clients && !together; turn += 2 {
				id, know := w.trial.Member(i, turn)
				members.Add(1)
				c.group.Go(func() {
					defer members.Done()
					id += life * lives
					if conn, err := workload.Dial(living, w.recorder, site, load, id, know); err == nil { // else its time is over
						load.Run(living, id, conn, rand.New(rand.NewPCG(w.Seed, uint64(id)+2)))
						_ = conn.Close() // faults may make it fail
					}
				})
			}
		}
		<-living.Done()
	}
	members.Wait()
}

// workloads returns the plan's workloads for the clients of one process.
func (w *world) workloads(site workload.Site) []workload.Workload {
	return slices.DeleteFunc(workload.All(w.recorder, site), func(l workload.Workload) bool { return !slices.Contains(w.Workloads, l.Name()) })
}

func (h *hit) pauseClients(ctx context.Context) {
	if c := h.crew.Load(); c != nil {
		defer c.group.Pause()()
	}
	<-ctx.Done()
}

// killClients takes the crew's network first, so that the cluster sees nothing of how its clients end.
func (h *hit) killClients(context.Context) {
	if c := h.crew.Load(); c != nil {
		c.host.Kill()
		c.group.End()
		c.cancel()
	}
}
