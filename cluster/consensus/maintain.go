// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotTimeout limits the wait for a snapshot, which flushes the state machine and truncates the
// log.
const snapshotTimeout = time.Minute

// snapshotPoint records the state of the log at the last snapshot.
type snapshotPoint struct {
	at      time.Time
	bytes   int64
	applied uint64
}

// maintain takes snapshots when they are due.
func (r *Replica) maintain() {
	tick := time.NewTicker(r.cfg.Retention.CheckEvery)
	defer tick.Stop()
	for {
		select {
		case <-r.closing:
			return
		case <-tick.C:
		}
		if !r.snapshotDue() || r.failStop.Err() != nil {
			continue
		}
		if err := r.Snapshot(); err != nil {
			r.logger.Warn("could not let the log be truncated; trying again later", "err", err)
		}
	}
}

func (r *Replica) snapshotDue() bool {
	r.snapshots.Lock()
	defer r.snapshots.Unlock()
	if r.appliedIndex() <= r.lastSnapshot.applied {
		return false
	}
	_, last := r.logs.bounds()
	return r.logs.sizes.total(last)-r.lastSnapshot.bytes >= r.cfg.Retention.SnapshotBytes ||
		time.Since(r.lastSnapshot.at) >= r.cfg.Retention.SnapshotEvery
}

// Snapshot flushes the state machine and lets raft truncate the entries that are no longer needed.
// Its cost does not depend on the size of the state. It returns nil if there is nothing to do.
func (r *Replica) Snapshot() error {
	r.snapshots.Lock()
	defer r.snapshots.Unlock()
	_, last := r.logs.bounds()
	now := snapshotPoint{at: time.Now(), bytes: r.logs.sizes.total(last), applied: r.appliedIndex()}
	instance := r.raft.Load()
	r.logs.keepFrom.Store(r.keepFrom())
	ctx, cancel := context.WithTimeout(context.Background(), snapshotTimeout)
	defer cancel()
	err := await(ctx, r.closing, func() raft.Future { return instance.Snapshot() })
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("snapshot: %w", err)
	}
	r.lastSnapshot = now
	r.snapshotsTaken.Add(1)
	return nil
}

// keepFrom returns the first entry that must be kept. A leader also keeps the newest entry that all
// members have, because raft needs the entry before the first one that it sends. A member that is
// fetching a checkpoint places a hold on every replica that may be the leader when the fetch ends.
func (r *Replica) keepFrom() uint64 {
	keep := r.logs.sizes.from(r.cfg.Retention.KeepBytes)
	behind := r.holds.lowest(time.Now())
	if r.isLeading() {
		behind = min(behind, r.minMatchIndex())
	}
	limit := r.logs.sizes.from(r.cfg.Retention.KeepBehindBytes)
	return min(keep, max(limit, behind))
}

// minMatchIndex returns the lowest match index of all members, or 0 if any is unknown.
func (r *Replica) minMatchIndex() uint64 {
	peers := r.trans.peers.all()
	_, lowest := r.logs.bounds()
	for _, s := range r.Configuration().Servers {
		if s.ID != r.cfg.ID {
			lowest = min(lowest, peers[s.ID].Match)
		}
	}
	return lowest
}

// await calls raft, which may block, and waits for the returned future, which may never complete
// (raft#498). It returns early if ctx is done or closing is closed.
func await(ctx context.Context, closing <-chan struct{}, call func() raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- call().Error() }()
	select {
	case err := <-done:
		return err
	case <-closing:
		return errClosing
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

var errClosing = errors.New("the replica is closing")
