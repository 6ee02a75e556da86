// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// replayBatch is the number of entries applied per batch during a replay.
const replayBatch = 64

// Replay applies to machine the unapplied entries of the log in dir, and returns the index and term
// of the last one. Raft is not running, so the commit index is unknown and Replay applies all
// entries. dir must be a copy of a data directory, because opening the log may modify its files.
// keys are the directory's encryption keys.
func Replay(ctx context.Context, files disk.FS, dir string, machine Machine, keys *encryption.Keys) (last, term uint64, err error) {
	cfg := Config{FS: files, Dir: dir, Machine: machine, LogStore: LogStoreOf(files, dir), Keys: keys}.withDefaults()
	logger := slog.New(slog.DiscardHandler)
	cfg.Logger = logger
	r := &Replica{cfg: cfg, logger: logger, failStop: newFailStop(files, dir, cfg.Timeouts.Hang, logger, func(error) {})}
	if r.logs, err = openLog(cfg, r.failStop, (*progress)(r)); err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, r.logs.Close()) }()
	meta, err := machine.Durable()
	if err != nil {
		return 0, 0, err
	}
	intent, err := readIntent(files, dir)
	if err != nil || intent != (entryID{}) && intent == (entryID{meta.Index, meta.Term}) {
		return meta.Index, meta.Term, err // the log predates an installed checkpoint
	}
	if err := r.checkLog(meta); err != nil {
		return 0, 0, err
	}
	_, end := r.logs.bounds()
	last, err = r.replay(ctx, machine.Apply, meta.Index, end)
	term = meta.Term
	if last > meta.Index {
		var l raft.Log
		if readErr := r.logs.get(last, &l); readErr != nil {
			return last, term, errors.Join(err, readErr)
		}
		term = l.Term
	}
	return last, term, err
}

// LogStoreOf returns the kind of log in the data directory dir, or the default kind if dir has no
// log.
func LogStoreOf(files disk.FS, dir string) string {
	if exists(files, filepath.Join(dir, boltFile)) {
		return LogBoltDB
	}
	return LogWAL
}

// ReplayTo applies the rest of the log to machine, which holds a copy of this replica's state, and
// returns the index of the last entry. It includes entries that are not known to be committed, so
// that the copy contains everything that this node stores.
func (r *Replica) ReplayTo(ctx context.Context, machine Machine) (last uint64, err error) {
	applied, _ := machine.Applied()
	_, end := r.logs.bounds()
	return r.replay(ctx, machine.Apply, applied, end)
}

// replayCommitted applies the log up to the newest entry that this replica has known to be
// committed. Raft applies entries only after a leader sends the commit index, and until then stale
// reads would return the state of the last flush.
func (r *Replica) replayCommitted() error {
	known, applied := r.commitFile.newest(), r.appliedIndex()
	if _, last := r.logs.bounds(); known.index <= applied || known.index > last {
		return nil
	}
	newest, err := r.readBatch(known.index, known.index)
	if err != nil || newest[0].Term != known.term {
		return err // an entry of another term is not the committed one
	}
	for applied < known.index {
		batch, err := r.readBatch(applied+1, min(applied+replayBatch, known.index))
		if err != nil {
			return err
		}
		r.fsm.ApplyBatch(batch)
		if err := r.failStop.Err(); err != nil {
			return err
		}
		applied += uint64(len(batch))
	}
	return nil
}

// replay applies the entries after index applied, up to last. It stops at the first unreadable
// entry.
func (r *Replica) replay(ctx context.Context, apply func([]fsm.Entry) ([]fsm.Applied, error), applied, last uint64) (uint64, error) {
	for applied < last {
		if ctx.Err() != nil {
			return applied, context.Cause(ctx)
		}
		batch, unread := r.readBatch(applied+1, min(applied+replayBatch, last))
		if _, err := apply(machineEntries(batch)); err != nil {
			return applied, err
		}
		applied += uint64(len(batch))
		if unread != nil {
			return applied, unread
		}
	}
	return applied, nil
}

// readBatch returns the entries from lo to hi. If an entry cannot be read, it returns the preceding
// entries and the error.
func (r *Replica) readBatch(lo, hi uint64) (batch []*raft.Log, err error) {
	for index := lo; index <= hi; index++ {
		l := &raft.Log{}
		if err := r.logs.get(index, l); err != nil {
			return batch, err
		}
		batch = append(batch, l)
	}
	return batch, nil
}

// machineEntries converts the command and configuration entries in logs for the state machine.
func machineEntries(logs []*raft.Log) []fsm.Entry {
	entries := make([]fsm.Entry, 0, len(logs))
	for _, l := range logs {
		switch l.Type {
		case raft.LogCommand:
			entries = append(entries, fsm.Entry{Index: l.Index, Term: l.Term, Kind: fsm.EntryCommand, Data: l.Data})
		case raft.LogConfiguration:
			entries = append(entries, fsm.Entry{Index: l.Index, Term: l.Term, Kind: fsm.EntryConfiguration, Data: l.Data})
		case raft.LogNoop, raft.LogBarrier, raft.LogAddPeerDeprecated, raft.LogRemovePeerDeprecated:
		}
	}
	return entries
}
