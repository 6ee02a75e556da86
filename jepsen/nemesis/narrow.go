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
	// narrowLink and narrowDisk are bytes a second.
	narrowLink = 500 << 10
	narrowDisk = 1 << 20
	// narrowFor is how long disks are narrow at least: a node gives up a write after
	// ten seconds in which nothing comes of it, and must not give up a slow one.
	narrowFor = 15 * time.Second
	// followsWithin is how soon a node gets followed entries over a narrow link, a few
	// times what raft sends at once.
	followsWithin = 40 * time.Second
	followed      = 64
)

// narrowDisks writes slowly on all nodes. Each may be late, and none may end.
func narrowDisks() Fault {
	return Fault{Name: "narrow-disk-all", Disks: true, Inject: func(_ context.Context, r *testcluster.Rig, _ *rand.Rand) (Injury, error) {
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
		return Injury{What: fmt.Sprintf("every disk writes %d KiB a second", narrowDisk>>10), Heal: heal, Proof: proof}, nil
	}}
}

// narrowLinks has a node that was down catch up over links that carry little.
func narrowLinks() Fault {
	return Fault{Name: "narrow-links-one", Network: true, Inject: func(ctx context.Context, r *testcluster.Rig, rng *rand.Rand) (Injury, error) {
		i := one.choose(ctx, r, rng)[0]
		if err := r.Kill(i); err != nil {
			return Injury{}, err
		}
		links := around(i, r.Hosts())
		var mend func()
		heal := func(context.Context) error {
			mend = r.Network.Spoil(links, faultnet.Quality{Rate: narrowLink})
			err := startAgain(r, []int{i})
			if err != nil {
				mend()
			}
			return err
		}
		finish := func(ctx context.Context) error {
			defer mend()
			return follows(ctx, r, i)
		}
		what := fmt.Sprintf("%s is down, and catches up over links of %d KiB a second", names([]int{i}), narrowLink>>10)
		return Injury{What: what, Heal: heal, Finish: finish}, nil
	}}
}

// follows waits until the log of a node has grown by some entries, or has all that the
// leader's has.
func follows(ctx context.Context, r *testcluster.Rig, i int) error {
	ctx, cancel := context.WithTimeout(ctx, followsWithin)
	defer cancel()
	first := uint64(0)
	for {
		last := lastIndex(ctx, r, i)
		if first == 0 {
			first = last
		}
		leader := r.Leader(ctx)
		if last != 0 && (last >= first+followed || leader >= 0 && last >= lastIndex(ctx, r, leader)) {
			return nil
		}
		if !async.Sleep(ctx, stepPause) {
			return &testcluster.ShownError{What: fmt.Sprintf("%s got %d entries over a narrow link in %s", names([]int{i}), last-first, followsWithin)}
		}
	}
}

// lastIndex returns where the log of a node ends, 0 if it has not opened it.
func lastIndex(ctx context.Context, r *testcluster.Rig, i int) uint64 {
	last, _ := r.Metric(ctx, i, "hawser_last_index") // 0 after an error
	return uint64(last)
}
