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

// growTimeout is the timeout for a new log entry to appear.
const growTimeout = 10 * time.Second

// lostWrites makes one node's disk lie: syncs of its log succeed, but the data is gone after the
// next start.
//
// The other nodes relied on what the node stored. With a shorter log, it could vote for a candidate
// that lacks an acknowledged save. A node cannot detect a loss if its files are consistent with
// each other, so Hawser records the end of its log in a second file, the mark, and guarantees that
// a node whose log ends before its mark refuses to run.
//
// In a third of the cases the mark is lost too. Hawser then guarantees nothing, like any store that
// trusts fsync. The fault therefore restarts the node in isolation, records whether it detects the
// loss, and always replaces it before it can vote.
func lostWrites() Fault {
	return Fault{Name: "lost-writes-one", Network: true, Disks: true, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		i := exposed.choose(ctx, r, rng)[0]
		if !r.Risk(i) {
			return notInjected("another node has lost data or is about to")
		}
		l := &lyingDisk{rig: r, node: i, files: []string{"data/wal/*.wal"}, renewals: r.Replacements(i)}
		what := fmt.Sprintf("syncs of the log of %s are silently dropped", names([]int{i}))
		if l.undetectable = rng.IntN(3) == 0; l.undetectable {
			l.files = append(l.files, "data/wal/mark")
			what += ", and its mark is lost too"
		}
		r.Disks[i].Change(func(f *faultfs.Faults) { f.SyncLies = l.files })
		probing, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		l.first = lastIndex(probing, l.rig, l.node)
		proof := evidence(func() bool { return l.lost != 0 }, "nothing was lost")
		return ActiveFault{
			What: what, Heal: restart(r, i), Finish: l.finish, Proof: proof,
			Outcome: func() string { return l.outcome },
		}, nil
	}}
}

// lyingDisk is a node whose disk reports successful syncs for some files without making their data
// durable.
type lyingDisk struct {
	rig          *testcluster.Cluster
	node         int
	files        []string // patterns relative to the mount
	undetectable bool     // the node has no way to detect the loss
	first        uint64   // the last log index when the disk began to acknowledge syncs without performing them, or 0 if unknown
	renewals     int
	lost         int
	outcome      string
}

// finish discards the data that the disk falsely reported as synced, checks how the node reacts,
// and replaces the node.
func (l *lyingDisk) finish(ctx context.Context) error {
	r, disk := l.rig, l.rig.Disks[l.node]
	defer r.Safe(l.node)
	defer disk.Change(func(f *faultfs.Faults) { f.SyncLies = nil })
	switch {
	case r.Replacements(l.node) != l.renewals:
		l.outcome = "replaced before"
		return nil
	case r.Refuses(l.node):
		l.outcome = "refused before"
		return r.RestoreMembership(ctx)
	}
	l.undetectable = l.undetectable || !l.awaitGrowth(ctx)
	if err := r.Kill(l.node); err != nil {
		return err
	}
	var err error
	if l.lost, err = disk.LoseSynced(l.files); err != nil {
		return err
	}
	defer r.Damaged(l.node)()
	alone := r.Network.Degrade(around(l.node, r.Hosts()), cut)
	err = l.restartAlone(ctx)
	err = errors.Join(err, r.Kill(l.node))
	alone()
	if err != nil {
		return err
	}
	if err := r.Replace(l.node); err != nil {
		return err
	}
	return r.RestoreMembership(ctx)
}

// awaitGrowth waits until the log has an entry that was written after the disk began to fake its
// syncs, so that the end of the log is certain to be lost. It returns false on timeout, which
// happens if the clients have stopped.
func (l *lyingDisk) awaitGrowth(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, growTimeout)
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

// restartAlone starts the node, and waits until the node has either opened its log or exited
// because it rejects its files.
func (l *lyingDisk) restartAlone(ctx context.Context) error {
	if err := l.rig.Start(l.node); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	for l.rig.Running(l.node) {
		if lastIndex(ctx, l.rig, l.node) != 0 {
			if l.outcome = "unnoticed"; !l.undetectable {
				return &testcluster.BehaviorError{What: names([]int{l.node}) + " has lost the end of its log, but keeps running"}
			}
			return nil
		}
		if !async.Sleep(ctx, 20*time.Millisecond) {
			return &testcluster.BehaviorError{What: names([]int{l.node}) + " neither opens nor rejects its log"}
		}
	}
	l.outcome = fmt.Sprintf("refused (%d)", l.rig.Process(l.node).ExitCode())
	return l.rig.Explain(l.node)
}
