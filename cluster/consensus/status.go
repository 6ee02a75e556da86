// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"errors"
	"path/filepath"
	"reflect"
	"time"

	"github.com/hashicorp/raft"

	hawser "github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/async"
)

// proposeTimeout limits the wait for raft to accept an entry.
const proposeTimeout = time.Second

// Propose submits data to raft as one entry. The caller must not modify data afterwards.
//
// A nil error means only that raft accepted the entry. OnApplied reports when it is applied, which
// may never happen after a leadership change. Errors match hawser.ErrNotLeader, ErrUnavailable or
// ErrOverloaded, and guarantee that the entry was not and will not be proposed. Propose blocks for
// at most about a second.
func (r *Replica) Propose(data []byte) error {
	const op = "propose"
	switch {
	case r.failStop.Err() != nil:
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Msg: "this node stopped"}
	case !r.isLeading():
		return &hawser.Error{Code: hawser.CodeNotLeader, Op: op}
	case r.transferring.Load() > 0:
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Msg: "leadership is being transferred"}
	}
	f := r.raft.Load().Apply(data, proposeTimeout)
	// Raft returns a value for an immediate rejection, and a pointer for an accepted entry. An
	// accepted entry's future may never complete, so do not wait for it.
	if reflect.TypeOf(f).Kind() == reflect.Pointer {
		return nil
	}
	err, code := f.Error(), hawser.CodeUnavailable
	if errors.Is(err, raft.ErrEnqueueTimeout) {
		code = hawser.CodeOverloaded
	}
	return &hawser.Error{Code: code, Op: op, Err: err}
}

// AwaitApplied waits until this leader has applied its whole log. Raft's own barrier is unsuitable,
// because a shutdown may never answer it.
func (r *Replica) AwaitApplied(ctx context.Context) error {
	for !r.hasAppliedAll() {
		if !r.isLeading() {
			return &hawser.Error{Code: hawser.CodeNotLeader, Op: "apply the log"}
		}
		if !async.Sleep(ctx, transferPoll) {
			return ctx.Err()
		}
	}
	return nil
}

func (r *Replica) hasAppliedAll() bool {
	applied, hasMore := r.appliedIndex(), false
	r.unapplied(func(fsm.Entry) bool {
		hasMore = true
		return false
	})
	return !hasMore && r.appliedIndex() == applied // otherwise a truncation may have ended the search
}

// HasState reports whether this replica has ever been part of a cluster, that is, whether it has a
// term, a vote, a log entry or an applied entry.
func (r *Replica) HasState() bool {
	state := r.stable.current()
	_, last := r.logs.bounds()
	return state != (hardState{}) || last != 0 || r.appliedIndex() != 0
}

// IsLeader reports whether this replica believes that it is the leader.
func (r *Replica) IsLeader() bool { return r.isLeading() }

// Leader returns the ID of the current leader, or "" if it is unknown.
func (r *Replica) Leader() string {
	_, id := r.raft.Load().LeaderWithID()
	return string(id)
}

// Term returns raft's term.
func (r *Replica) Term() uint64 {
	instance := r.raft.Load()
	if instance == nil {
		return 0
	}
	return instance.CurrentTerm()
}

// CommitIndex returns raft's commit index. After a restart it is 0 until the replica hears from a
// leader.
func (r *Replica) CommitIndex() uint64 {
	instance := r.raft.Load()
	if instance == nil {
		return 0
	}
	return instance.CommitIndex()
}

// LastIndex returns the index of the last entry in the log or the snapshot.
func (r *Replica) LastIndex() uint64 { return r.raft.Load().LastIndex() }

// Configuration returns the latest configuration in the log, which need not be
// committed yet.
func (r *Replica) Configuration() Configuration { return r.logs.configuration().export() }

// Voters returns the IDs of the voters in the latest configuration. The leader calls it for every
// response.
func (r *Replica) Voters() []string {
	servers := r.logs.configuration().conf.Servers
	ids := make([]string, 0, len(servers))
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}

func (r *Replica) appliedIndex() uint64 {
	index, _ := r.cfg.Machine.Applied()
	return index
}

// AppendTime returns the recent latency of log appends, or 0 if there has been no append for
// several seconds.
func (r *Replica) AppendTime() time.Duration { return r.logs.latency.current() }

// LogFileBytes returns the size of the log's files. Unlike Stats.LogBytes, it includes their unused parts.
func (r *Replica) LogFileBytes() (bytes int64) {
	paths := []string{r.logs.path}
	if r.cfg.LogStore == LogWAL {
		paths, _ = r.cfg.FS.List(r.logs.path) // an unreadable directory stops the replica elsewhere
		for i, name := range paths {
			paths[i] = filepath.Join(r.logs.path, name)
		}
	}
	for _, path := range paths {
		if info, err := r.cfg.FS.Stat(path); err == nil { // a truncation may have removed the file
			bytes += info.Size()
		}
	}
	return bytes
}

// Stats holds a replica's statistics. The fields are not read atomically.
type Stats struct {
	// State is follower, candidate, leader or shutdown.
	State string
	// Leader is the leader's id, "" for none.
	Leader string
	Term   uint64
	// FirstIndex and LastIndex are the ends of the log, 0 when it is empty.
	FirstIndex, LastIndex uint64
	CommitIndex           uint64
	AppliedIndex          uint64
	// LastContact is when this replica last heard from its leader, or zero if it never has. It is
	// meaningless on the leader.
	LastContact time.Time
	// LogBytes is the approximate size of the log.
	LogBytes int64
	// AppendedBytes is the total size of appended entries, counted from the first entry that the
	// log held when it was opened.
	AppendedBytes int64
	// Snapshots counts the snapshots since Open.
	Snapshots uint64
	// Peers holds the replication progress of the other members, by ID.
	Peers map[string]PeerProgress
	// Failure is the error that stopped the replica, or nil if it is running.
	Failure error
}

// Stats returns the replica's statistics.
func (r *Replica) Stats() Stats {
	first, last := r.logs.bounds()
	instance := r.raft.Load()
	s := Stats{
		State: stateName(instance.State()), Leader: r.Leader(), Term: r.Term(),
		FirstIndex: first, LastIndex: last, CommitIndex: r.CommitIndex(), AppliedIndex: r.appliedIndex(),
		LastContact: instance.LastContact(),
		Snapshots:   r.snapshotsTaken.Load(),
		Peers:       r.trans.peers.all(), Failure: r.failStop.Err(),
	}
	if last != 0 {
		s.AppendedBytes = r.logs.sizes.total(last)
		s.LogBytes = s.AppendedBytes - r.logs.sizes.total(first-1)
	}
	return s
}

func stateName(s raft.RaftState) string {
	switch s {
	case raft.Follower:
		return "follower"
	case raft.Candidate:
		return "candidate"
	case raft.Leader:
		return "leader"
	case raft.Shutdown:
	}
	return "shutdown"
}
