// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"net/netip"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
)

// crashLoop kills a leader that has uncommitted entries, and delays the first sync of its successor.
// During that sync the old leader restarts several times, and dies each time after one heartbeat.
//
// The successor's requests to the old leader fail, so its backoff grows. If the sync ends during a
// backoff, the next request carries the new commit index, but not the entry that replaces the stale ones.
func (h *injection) crashLoop(ctx context.Context) {
	old := h.victims[0]
	others := h.othersThan(old)
	for _, n := range others {
		if !n.failing.TryLock() {
			return
		}
		defer n.failing.Unlock()
		defer n.allowExit(halt.Hung)()
	}
	reconnect := h.cutBoth(func(a, b netip.Addr) bool { return a == old.ip && h.isNode(b) })
	async.Sleep(ctx, 500*time.Millisecond) // the leader appends entries that no follower receives
	restart := old.hold()
	h.net.Reset(old.sends)
	old.kill(simdisk.Kill)
	reconnect()
	endSync := delayNextLogSync(ctx, others)

	// After a failed request, Raft waits for one or two commit timeouts, and then for its backoff.
	commitTimeout := old.cfg.Tuning.Raft.Commit
	downtime := 2*commitTimeout + between(h.rng, 100*time.Millisecond, 300*time.Millisecond)
	for range 5 + h.rng.IntN(3) {
		async.Sleep(ctx, downtime)
		restart()
		heardOfLeader := old.awaitLeader(ctx)
		restart = old.hold()
		if heardOfLeader {
			old.kill(simdisk.Kill)
		}
	}
	async.Sleep(ctx, between(h.rng, commitTimeout, downtime))
	endSync()
	async.Sleep(ctx, downtime)
	restart()
}

// delayNextLogSync waits until one of the nodes syncs its log, or until ctx is done. That sync lasts until
// end is called.
func delayNextLogSync(ctx context.Context, nodes []*node) (end func()) {
	began, signal := context.WithCancel(ctx)
	defer signal()
	ended := make(chan struct{})
	for _, n := range nodes {
		d := n.currentDisk()
		defer d.Watch(nil)
		d.Watch(func(change string) {
			if isLogSync(change) && began.Err() == nil {
				signal()
				<-ended
			}
		})
	}
	<-began.Done()
	return func() { close(ended) }
}

// awaitLeader waits until the node runs and knows a leader. It returns false if ctx is done first.
func (n *node) awaitLeader(ctx context.Context) bool {
	for async.Sleep(ctx, time.Millisecond) {
		if opened := n.running(); opened != nil {
			if term, _ := opened.Leadership(); term != 0 {
				return true
			}
		}
	}
	return false
}
