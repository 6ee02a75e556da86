// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/faultfs"
	"github.com/hawserdb/hawser/jepsen/faultnet"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

const (
	// narrowLink and narrowDisk are bandwidths in bytes per second.
	narrowLink = 500 << 10
	narrowDisk = 1 << 20
	// narrowFor is the minimum time for which disks stay throttled. A node exits if a write is
	// stalled for ten seconds. narrowFor is longer than that, to test that a node does not exit
	// when its writes are only slow.
	narrowFor = 15 * time.Second
	// followsWithin is the time limit for a node to receive a number of log entries over a
	// throttled link. The constant followed gives that number, which is a few times the size of a
	// Raft batch.
	followsWithin = 40 * time.Second
	followed      = 64
)

// throttleDisks throttles the disks of all nodes. The nodes may lag, but none may exit.
func throttleDisks() Fault {
	return Fault{Name: "narrow-disk-all", Disks: true, Inject: func(_ context.Context, r *testcluster.Cluster, _ *rand.Rand) (ActiveFault, error) {
		until, before := time.Now().Add(narrowFor), uint64(0)
		for _, d := range r.Disks {
			before += d.Counts().SlowWrites
			d.Change(func(f *faultfs.Faults) { f.Rate = narrowDisk })
		}
		heal := func(ctx context.Context) error {
			async.Sleep(ctx, time.Until(until))
			for _, d := range r.Disks {
				d.Change(func(f *faultfs.Faults) { f.Rate = 0 })
			}
			return nil
		}
		proof := func() error {
			after := uint64(0)
			for _, d := range r.Disks {
				after += d.Counts().SlowWrites
			}
			if after == before {
				return errors.New("nothing was written")
			}
			return nil
		}
		return ActiveFault{What: fmt.Sprintf("every disk writes %d KiB per second", narrowDisk>>10), Heal: heal, Proof: proof}, nil
	}}
}

// throttleLinks kills a node, and makes it catch up over throttled links.
func throttleLinks() Fault {
	return Fault{Name: "narrow-links-one", Network: true, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		i := one.choose(ctx, r, rng)[0]
		if err := r.Kill(i); err != nil {
			return ActiveFault{}, err
		}
		links := around(i, r.Hosts())
		var restore func()
		heal := func(context.Context) error {
			restore = r.Network.Degrade(links, faultnet.Quality{Rate: narrowLink})
			err := startAgain(r, []int{i})
			if err != nil {
				restore()
			}
			return err
		}
		finish := func(ctx context.Context) error {
			defer restore()
			return awaitCatchUp(ctx, r, i)
		}
		what := fmt.Sprintf("%s is down, and catches up over links of %d KiB per second", names([]int{i}), narrowLink>>10)
		return ActiveFault{What: what, Heal: heal, Finish: finish}, nil
	}}
}

// awaitCatchUp waits until the log of node i has caught up with the leader's log, or has grown by
// the number of entries in the constant followed. It also returns if another fault makes the node refuse to run.
func awaitCatchUp(ctx context.Context, r *testcluster.Cluster, i int) error {
	ctx, cancel := context.WithTimeout(ctx, followsWithin)
	defer cancel()
	first := uint64(0)
	for !r.Refuses(i) {
		last := lastIndex(ctx, r, i)
		if first == 0 {
			first = last
		}
		target := uint64(0) // stays 0 unless a leader responds
		if leader := r.Leader(ctx); leader >= 0 {
			target = lastIndex(ctx, r, leader)
		}
		if last != 0 && (last >= first+followed || target != 0 && last >= target) {
			return nil
		}
		if !async.Sleep(ctx, retryDelay) {
			return &testcluster.BehaviorError{What: fmt.Sprintf("%s received %d entries over a throttled link in %s", names([]int{i}), last-first, followsWithin)}
		}
	}
	return nil
}

// lastIndex returns the last log index of node i, or 0 if the node has not opened its log.
func lastIndex(ctx context.Context, r *testcluster.Cluster, i int) uint64 {
	last, _ := r.Metric(ctx, i, "hawser_last_index") // returns 0 after an error
	return uint64(last)
}
