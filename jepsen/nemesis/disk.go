// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/faultfs"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// power simulates a simultaneous power failure of nodes: it kills the processes, and their disks
// lose some or all unsynced data.
func power(target chooser) Fault {
	return Fault{Name: "power-" + target.name, Disks: true, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		nodes := target.choose(ctx, r, rng)
		if !r.Risk(nodes...) {
			return notInjected("another node has lost data or is about to")
		}
		if err := killAll(r, nodes); err != nil {
			return ActiveFault{}, err
		}
		lost := 0
		for _, i := range nodes {
			n, err := r.Disks[i].PowerFail(rng)
			if err != nil {
				return ActiveFault{}, err
			}
			lost += n
		}
		what := fmt.Sprintf("power failure of %s: %d sectors and entries that were not synced are lost", names(nodes), lost)
		heal := func(context.Context) error {
			r.Safe(nodes...)
			return startAgain(r, nodes)
		}
		proof := evidence(func() bool { return lost != 0 }, "nothing was lost, so the fault was only a kill")
		return ActiveFault{What: what, Heal: heal, Proof: proof}, nil
	}}
}

// exitTimeout is the max time for a node to exit after a failed sync.
const exitTimeout = 5 * time.Second

// syncError fails the given number of a node's syncs, or all if times is negative. The node must
// exit, because a later successful sync does not prove that the data is durable (Rebello et al.,
// "Can Applications Recover from fsync Failures?", ATC 2020).
func syncError(name string, times int, target chooser) Fault {
	return Fault{Name: name + "-" + target.name, Disks: true, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		i, err := target.node(ctx, r, rng)
		if err != nil {
			return notInjected("%w", err)
		}
		d, before, p := r.Disks[i], r.Disks[i].Counts().SyncErrors, r.Process(i)
		d.Change(func(f *faultfs.Faults) { f.SyncError, f.SyncErrors = syscall.EIO, times })
		heal := func(ctx context.Context) error {
			failed := d.Counts().SyncErrors > before
			// Wait for the node to exit. Stop waiting if another fault has already ended its
			// process, or has started a new one.
			for end := time.Now().Add(exitTimeout); failed && r.Process(i) == p && r.Running(i) && !r.Stuck(i); {
				if time.Now().After(end) {
					return &testcluster.BehaviorError{What: names([]int{i}) + " keeps running although a sync failed"}
				}
				async.Sleep(ctx, 10*time.Millisecond)
			}
			d.Change(func(f *faultfs.Faults) { f.SyncErrors = 0 })
			return startAgain(r, []int{i})
		}
		proof := evidence(func() bool { return d.Counts().SyncErrors != before }, "nothing was synced")
		return ActiveFault{What: fmt.Sprintf("syncs of %s fail: %d (-1: all)", names([]int{i}), times), Heal: heal, Proof: proof}, nil
	}}
}

// diskSwitch switches one fault of a disk on or off.
type diskSwitch func(f *faultfs.Faults, on bool)

func hungSyncs(f *faultfs.Faults, on bool) { f.SyncHangs = on }
func noSpace(f *faultfs.Faults, on bool)   { f.Full = on }

func slowSyncs(f *faultfs.Faults, on bool) {
	if f.SyncDelay = 0; on {
		f.SyncDelay = 2 * time.Second
	}
}

// degradeDisks switches a fault on for the disks of nodes, and returns two functions. heal switches
// the fault off, and restarts the nodes that have exited. used returns the number of disks on which
// the counter selected by seen has increased.
func degradeDisks(r *testcluster.Cluster, nodes []int, set diskSwitch, seen func(faultfs.Counts) uint64) (heal func(context.Context) error, used func() int) {
	before := make([]uint64, len(nodes))
	for k, i := range nodes {
		before[k] = seen(r.Disks[i].Counts())
		r.Disks[i].Change(func(f *faultfs.Faults) { set(f, true) })
	}
	heal = func(context.Context) error {
		for _, i := range nodes {
			r.Disks[i].Change(func(f *faultfs.Faults) { set(f, false) })
		}
		return startAgain(r, nodes)
	}
	return heal, func() (n int) {
		for k, i := range nodes {
			if seen(r.Disks[i].Counts()) > before[k] {
				n++
			}
		}
		return n
	}
}

// disk returns a disk fault that does not necessarily make the node exit.
func disk(name, what string, set diskSwitch, seen func(faultfs.Counts) uint64, target chooser) Fault {
	return Fault{Name: name + "-" + target.name, Disks: true, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		nodes := target.choose(ctx, r, rng)
		if len(nodes) == 0 {
			return notInjected("%w", errNoLeader)
		}
		heal, used := degradeDisks(r, nodes, set, seen)
		proof := evidence(func() bool { return used() > 0 }, "the disks were not used")
		return ActiveFault{What: fmt.Sprintf(what, names(nodes)), Heal: heal, Proof: proof}, nil
	}}
}

func hungDisk(target chooser) Fault {
	return disk("hung-disk", "syncs of %s hang", hungSyncs, func(c faultfs.Counts) uint64 { return c.HungSyncs }, target)
}

func fullDisk(target chooser) Fault {
	return disk("full-disk", "the disk of %s is full", noSpace, func(c faultfs.Counts) uint64 { return c.Refused }, target)
}
