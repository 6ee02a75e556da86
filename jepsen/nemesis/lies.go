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
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// growsWithin bounds the wait for another entry of the log.
const growsWithin = 10 * time.Second

// lostWrites lets the disk of one node lie: syncs of its log succeed, and what they
// made safe is gone after the next start.
//
// What the node stored, others have counted on: with the shorter log it could vote for
// one that lacks a save that was acknowledged. No node can know of a loss from files
// that agree with each other. Hawser keeps the end of its log in a second file, the
// mark, and promises that a node whose log ends before its mark refuses to run. In a third
// of the cases the mark is lost too; then nothing is promised, as for any store that
// takes a sync for what it says. So the node wakes up alone, without a link to the
// others, tells whether it notices, and in both cases a new one takes its place before
// it could vote.
func lostWrites() Fault {
	return Fault{Name: "lost-writes-one", Network: true, Disks: true, Inject: func(ctx context.Context, r *testcluster.Rig, rng *rand.Rand) (Injury, error) {
		i := exposed.choose(ctx, r, rng)[0]
		if !r.Risk(i) {
			return nothing("another node has lost data, or may")
		}
		l := &liar{rig: r, node: i, files: []string{"data/wal/*.wal"}, renewals: r.Renewals(i)}
		what := fmt.Sprintf("syncs of the log of %s are lies", names([]int{i}))
		if l.whole = rng.IntN(3) == 0; l.whole {
			l.files = append(l.files, "data/wal/mark")
			what += ", and its mark is lost too"
		}
		r.Disks[i].Change(func(f *faultfs.Faults) { f.SyncLies = l.files })
		l.first = lastIndex(ctx, l.rig, l.node)
		proof := evidence(func() bool { return l.lost != 0 }, "nothing was lost")
		return Injury{
			What: what, Heal: restart(r, i), Finish: l.finish, Proof: proof,
			Outcome: func() string { return l.outcome },
		}, nil
	}}
}

// liar is a node whose disk lies about some files.
type liar struct {
	rig      *testcluster.Rig
	node     int
	files    []string // patterns, below the mount
	whole    bool     // nothing tells of the loss
	first    uint64   // where the log ended when the lies had begun, 0 if nobody knows
	renewals int
	lost     int
	outcome  string
}

// finish loses what was promised, sees what the node makes of it, and replaces it.
func (l *liar) finish(ctx context.Context) error {
	r, disk := l.rig, l.rig.Disks[l.node]
	defer r.Safe(l.node)
	defer disk.Change(func(f *faultfs.Faults) { f.SyncLies = nil })
	switch {
	case r.Renewals(l.node) != l.renewals:
		l.outcome = "replaced before"
		return nil
	case r.Refuses(l.node):
		l.outcome = "refused before"
		return r.Whole(ctx)
	}
	l.whole = l.whole || !l.grows(ctx)
	if err := r.Kill(l.node); err != nil {
		return err
	}
	var err error
	if l.lost, err = disk.LoseSynced(l.files); err != nil {
		return err
	}
	defer r.Damaged(l.node)()
	alone := r.Network.Spoil(around(l.node, r.Hosts()), cut)
	err = l.wake(ctx)
	err = errors.Join(err, r.Kill(l.node))
	alone()
	if err != nil {
		return err
	}
	if err := r.Renew(l.node); err != nil {
		return err
	}
	return r.Whole(ctx)
}

// grows waits until the log has an entry that was written after the lies had begun, so
// that its end is lost for certain, and reports whether it got one: clients may have
// stopped.
func (l *liar) grows(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, growsWithin)
	defer cancel()
	for {
		last := lastIndex(ctx, l.rig, l.node)
		if l.first != 0 && last > l.first {
			return true
		}
		l.first = max(l.first, last)
		if !async.Sleep(ctx, 20*time.Millisecond) {
			return false
		}
	}
}

// wake starts the node, and waits until it refuses its files or has opened its log.
func (l *liar) wake(ctx context.Context) error {
	if err := l.rig.Start(l.node); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, servesWithin)
	defer cancel()
	for l.rig.Running(l.node) {
		if lastIndex(ctx, l.rig, l.node) != 0 {
			if l.outcome = "unnoticed"; !l.whole {
				return &testcluster.ShownError{What: names([]int{l.node}) + " has lost the end of its log, and goes on"}
			}
			return nil
		}
		if !async.Sleep(ctx, 20*time.Millisecond) {
			return &testcluster.ShownError{What: names([]int{l.node}) + " neither opens its log nor refuses it"}
		}
	}
	l.outcome = fmt.Sprintf("refused (%d)", l.rig.Process(l.node).ExitCode())
	return l.rig.Explain(l.node)
}
