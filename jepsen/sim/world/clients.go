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

// clientProcess is a simulated process that runs half of the clients. Faults can pause and kill it.
// As in jepsen, it runs no clients of workloads that implement workload.Together.
type clientProcess struct {
	group  *goruntime.Group
	host   *simnet.Host
	cancel context.CancelFunc
}

// idStride is the offset added to client IDs at each restart.
const idStride = 10_000

// superviseClients restarts the client process whenever it is killed, until ctx is done. It returns
// when all clients have stopped.
func (w *world) superviseClients(ctx context.Context) {
	var members sync.WaitGroup
	for life := 0; ctx.Err() == nil; life++ {
		living, cancel := context.WithCancel(ctx)
		c := &clientProcess{group: goruntime.NewGroup(100 - w.Drift), host: w.net.Host(clientIP(idStride + life)), cancel: cancel}
		w.clients.Store(c)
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
					id += life * idStride
					if conn, err := workload.Dial(living, w.recorder, site, load, id, know); err == nil { // an error means that the process has ended
						load.Run(living, id, conn, rand.New(rand.NewPCG(w.Seed, uint64(id)+2)))
						_ = conn.Close() // Close may fail because of faults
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

func (h *injection) pauseClients(ctx context.Context) {
	if c := h.clients.Load(); c != nil {
		defer c.group.Pause()()
	}
	<-ctx.Done()
}

// killClients kills the client process. It cuts the network first, so that the cluster does not see
// the clients shut down.
func (h *injection) killClients(context.Context) {
	if c := h.clients.Load(); c != nil {
		c.host.Kill()
		c.group.End()
		c.cancel()
	}
}
