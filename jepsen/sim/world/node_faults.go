// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/runner"
)

// midWrite makes the disk of the fault's first target node freeze during one of its next few
// changes. It waits until that happens, or until a second has passed. A crash at a random time
// would rarely fall between a write and its sync.
func (h *injection) midWrite(ctx context.Context) {
	d := h.victims[0].currentDisk()
	d.CrashAfter(h.rng.IntN(1 << h.rng.IntN(7)))
	select {
	case <-d.Crashed():
	case <-time.After(time.Second):
	case <-ctx.Done():
	}
}

func (h *injection) kill(ctx context.Context) {
	h.midWrite(ctx)
	for _, n := range h.victims {
		defer n.hold()()
		n.kill(simdisk.Kill)
	}
	<-ctx.Done()
}

// power simulates a power failure: unsynced writes are lost or torn, and peers see no connection
// reset until the fault ends.
func (h *injection) power(ctx context.Context) {
	h.midWrite(ctx)
	for _, n := range h.victims {
		defer n.hold()()
		defer h.cutBoth(n.sends)()
		n.kill(pick(h.rng, simdisk.PowerCut, simdisk.Torn))
		defer h.net.Reset(n.sends)
	}
	<-ctx.Done()
}

// powerUnsynced cuts the leader's power during a sync of its log, when one follower or all have
// stored the entries. The leader restarts at once, with the shorter log. In the first case that
// follower is then cut off, so the other nodes replace the entries.
func (h *injection) powerUnsynced(ctx context.Context) {
	n := h.victims[0]
	if !n.failing.TryLock() {
		return
	}
	defer n.failing.Unlock()
	defer n.allowExit(halt.Hung)()
	others := h.othersThan(n)
	// Only the last of the other nodes receives the entries, if they are to be replaced.
	unaware, informed := others[:len(others)-1], others[len(others)-1:]
	isReplaced := h.rng.IntN(4) != 0
	isolate := func(nodes []*node) (restore func()) {
		return h.cutBoth(func(a, b netip.Addr) bool { return isReplaced && hasAddress(nodes, a) && h.isNode(b) })
	}
	reconnect := isolate(unaware)
	if !freezeInLogSync(ctx, n.currentDisk()) {
		reconnect()
		return
	}
	async.Sleep(ctx, between(h.rng, 20*time.Millisecond, 400*time.Millisecond))
	defer isolate(informed)()
	h.net.Reset(n.sends) // drops the entries that are still on their way
	n.kill(pick(h.rng, simdisk.PowerCut, simdisk.Torn))
	reconnect()
	<-ctx.Done()
}

// freezeInLogSync freezes a disk just before it completes the next sync of the log, and reports whether
// that happened before ctx ended.
func freezeInLogSync(ctx context.Context, d *simdisk.Disk) bool {
	frozen, signal := context.WithCancel(context.WithoutCancel(ctx))
	defer signal()
	defer d.Watch(nil)
	d.Watch(func(change string) {
		if isLogSync(change) {
			d.Crash()
			signal()
		}
	})
	select {
	case <-frozen.Done():
	case <-ctx.Done():
	}
	return frozen.Err() != nil
}

func isLogSync(change string) bool {
	return strings.HasPrefix(change, "sync ") && strings.HasSuffix(change, ".wal")
}

// pause stops a node's goroutines. Its sockets still accept connections and data, and its clocks
// keep running.
func (h *injection) pause(ctx context.Context) {
	defer h.victims[0].allowExit(halt.Hung)() // during a pause, a pending sync looks like a hung disk
	defer h.victims[0].pause()()
	<-ctx.Done()
}

// stop stops a node gracefully.
func (h *injection) stop(ctx context.Context) {
	defer h.victims[0].hold()()
	if opened := h.victims[0].running(); opened != nil {
		go opened.Close(context.WithoutCancel(ctx)) //nolint:errcheck // Close may fail because of other faults
	}
	<-ctx.Done()
}

func (h *injection) transfers(ctx context.Context) {
	h.operate(func(c *client.Cluster) error {
		for async.Sleep(ctx, 300*time.Millisecond) {
			_ = c.TransferLeadership(ctx, "") // the transfer may fail because of other faults
		}
		return nil
	})
}

// operate calls do with an administrator's connection. It records any error as a failure of the
// simulated run.
func (h *injection) operate(do func(*client.Cluster) error) {
	conn, err := h.trial.Dial()
	if err == nil {
		err = errors.Join(do(conn.Cluster()), conn.Close())
	}
	if err != nil {
		h.report("the cluster does not regain all its members", err)
	}
}

// delayDisk makes the syncs of the fault's target node slow until ctx ends.
func (h *injection) delayDisk(ctx context.Context, most time.Duration) {
	d := h.victims[0].currentDisk()
	d.SetDelay(most)
	defer d.SetDelay(h.syncTime)
	<-ctx.Done()
}

func (h *injection) slowDisk(ctx context.Context) {
	h.delayDisk(ctx, between(h.rng, 0, 800*time.Millisecond))
}

// slowMajority slows the disks of all followers, so that every commit needs a slow follower.
func (h *injection) slowMajority(ctx context.Context) {
	var disks sync.WaitGroup
	for _, n := range h.othersThan(h.victims[0]) {
		follower := &injection{world: h.world, victims: []*node{n}}
		delay := between(h.rng, 10*time.Millisecond, 200*time.Millisecond)
		disks.Go(func() { follower.delayDisk(ctx, delay) })
	}
	disks.Wait()
}

func (h *injection) hungDisk(ctx context.Context) {
	defer h.victims[0].allowExit(halt.Hung)()
	h.delayDisk(ctx, time.Hour)
}

// stall partitions a leader whose disk hangs. Raft's goroutine waits for the disk, so the leader
// does not step down, and clients still reach it after a successor is elected.
func (h *injection) stall(ctx context.Context) {
	go h.hungDisk(ctx)
	if async.Sleep(ctx, 200*time.Millisecond) {
		h.cut(ctx)
	}
}

// syncError makes the next sync of the log fail. The node must exit, because a later sync does not
// recover data that the disk dropped.
func (h *injection) syncError(ctx context.Context) {
	n := h.victims[0]
	if !n.failing.TryLock() {
		return
	}
	defer n.failing.Unlock()
	defer n.allowExit(halt.Log)()
	d, failed := n.currentDisk(), make(chan (<-chan struct{}), 1)
	defer d.FailSyncs(0)
	defer d.Watch(nil)
	d.Watch(func(change string) {
		if isLogSync(change) && len(failed) == 0 {
			d.Watch(nil)
			d.FailSyncs(1)
			failed <- n.ended()
		}
	})
	select {
	case ended := <-failed:
		if !n.endsWithin(ended, 5*time.Second) {
			h.report(n.String()+" keeps running although a sync failed", errors.New("still running after 5s"))
		}
	case <-ctx.Done():
	}
}

func (h *injection) fullDisk(ctx context.Context) {
	for _, n := range h.victims {
		defer n.allowExit(halt.Directory, halt.Log, halt.Stable, halt.Engine)()
		d := n.currentDisk()
		d.SetFree(h.rng.Int64N(64 << 10))
		defer d.SetFree(-1)
	}
	<-ctx.Done()
}

// replace replaces a node's disk with an empty one.
func (h *injection) replace(ctx context.Context) {
	h.lose(ctx, func(n *node) {
		defer n.hold()()
		n.kill(simdisk.Kill)
		<-ctx.Done()
	})
}

// flip flips a stored bit and restarts the node. The node may refuse to run, but must not serve
// wrong data.
func (h *injection) flip(ctx context.Context) {
	h.lose(ctx, func(n *node) {
		defer n.allowExit(halt.Directory, halt.Log, halt.Stable, halt.Engine, halt.Damaged, halt.Level, halt.Diverged, halt.RolledBack)()
		began := h.recorder.Now()
		path, _ := n.currentDisk().Rot(func(path string) bool { return !strings.HasSuffix(path, "/lock") }) // skip the lock file, whose process ID differs between runs
		h.log.Warn("flipped a bit", "file", path)
		if async.Sleep(ctx, between(h.rng, 0, 2*time.Second)) {
			n.kill(simdisk.Kill)
		}
		<-ctx.Done()
		h.mu.Lock()
		defer h.mu.Unlock()
		h.damaged = append(h.damaged, check.Span{Begin: began, End: h.recorder.Now() + time.Second})
	})
}

// lose calls harm on the target node, and then replaces that node with a new one as the manual
// describes. It does nothing while another node is being replaced, because at most one node may
// lose data at a time.
func (h *injection) lose(ctx context.Context, harm func(*node)) {
	if !h.losing.TryLock() {
		h.log.Warn("skipping the fault: another node has lost its data")
		return
	}
	defer h.losing.Unlock()
	harm(h.victims[0])
	h.victims[0].swap(simdisk.New(h.rng.Uint64()))
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.Duration+runner.RecoverTime) // other faults may delay the replacement
	defer cancel()
	h.operate(func(c *client.Cluster) error {
		limit := attemptTime * time.Duration(len(h.nodes)) // an attempt reads at each node in turn
		return retryWithin(ctx, limit, func(ctx context.Context) error { return h.reconcile(ctx, c) })
	})
}

// reconcile makes one membership change toward a cluster whose members are exactly the running
// nodes, all voters. It returns nil if no change is needed. A cluster with standbys must make the
// changes itself.
func (w *world) reconcile(ctx context.Context, c *client.Cluster) error {
	if err := w.Ready(ctx); err != nil {
		return err
	}
	members, err := c.Members(ctx)
	if err != nil {
		return err
	}
	for _, n := range w.nodes {
		opened := n.running()
		i := slices.IndexFunc(members, func(m client.Member) bool { return opened != nil && m.ID == opened.ID() })
		switch {
		case i < 0:
			return fmt.Errorf("%s is not a member", n)
		case members[i].Role != client.RoleVoter && w.Standbys == 0:
			return errors.Join(fmt.Errorf("%s is not a voter", n), c.Promote(ctx, members[i].ID))
		}
		members = slices.Delete(members, i, i+1)
	}
	if len(members) > 0 && w.Standbys > 0 {
		return fmt.Errorf("%s is still a member", members[0].ID)
	}
	if len(members) > 0 {
		return errors.Join(fmt.Errorf("%s is still a member", members[0].ID), c.Remove(ctx, members[0].ID, false))
	}
	return nil
}

// putBack reverts all nodes to the disks that they had when the fault began.
func (h *injection) putBack(ctx context.Context) {
	for _, n := range h.victims {
		defer n.swap(n.currentDisk().Clone())
	}
	<-ctx.Done()
}
