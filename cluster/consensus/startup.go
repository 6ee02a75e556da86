// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// checkStart checks that the log, term, vote and state machine are consistent before raft starts.
// It also reads and verifies every unapplied entry. Errors are *halt.Error values.
func (r *Replica) checkStart() error { return halt.Wrap(halt.Log, r.cfg.Dir, r.checkParts()) }

func (r *Replica) checkParts() error {
	meta, err := r.cfg.Machine.Durable()
	if err != nil {
		return err
	}
	conf, err := decodeConfiguration(meta.Configuration)
	if err != nil {
		return damaged("state", "configuration: %w", err)
	}
	if err := r.finishSwap(meta); err != nil {
		return err
	}
	if err := r.checkLog(meta); err != nil {
		return err
	}
	r.logs.configs = configHistory{{meta.ConfigurationIndex, conf}}
	if err := r.logs.scan(meta.Index + 1); err != nil {
		return err
	}
	return r.checkTerm(meta)
}

// finishSwap completes a checkpoint install that a crash interrupted.
func (r *Replica) finishSwap(meta fsm.Meta) error {
	intent, err := readIntent(r.cfg.FS, r.cfg.Dir)
	if err != nil || intent == (entryID{}) {
		return err
	}
	id := entryID{meta.Index, meta.Term}
	if id == intent {
		r.logger.Info("finishing an interrupted install", "index", id.index, "term", id.term)
		if err := r.logs.reset(id); err != nil {
			return err
		}
	}
	return removeIntent(r.cfg.FS, r.cfg.Dir)
}

// checkLog checks that the log neither ends before the applied index nor leaves a gap after it, and
// that the terms match at that index.
func (r *Replica) checkLog(meta fsm.Meta) error {
	r.logs.installed = entryID{meta.Index, meta.Term}
	first, last := r.logs.bounds()
	switch {
	case last == 0 && meta.Index != 0:
		return nil // a checkpoint install has emptied the log
	case last < meta.Index:
		return damaged(r.logs.path, "the log ends at entry %d, but the state machine applied entry %d", last, meta.Index)
	case first > meta.Index+1:
		return damaged(r.logs.path, "the log begins at entry %d, but the state machine applied only up to entry %d", first, meta.Index)
	case meta.Index == 0 || first > meta.Index:
		return nil
	}
	var l raft.Log
	if err := catchPanic(r.logs.path, "read the log", func() error { return r.logs.read(meta.Index, &l) }); err != nil {
		return err
	}
	if l.Term != meta.Term {
		return damaged(r.logs.path, "entry %d has term %d, but the state machine applied it with term %d", meta.Index, l.Term, meta.Term)
	}
	return nil
}

// checkTerm checks that the stored term is not lower than the term of the last log entry or applied
// entry.
func (r *Replica) checkTerm(meta fsm.Meta) error {
	term := meta.Term
	if _, last := r.logs.bounds(); last != 0 {
		var l raft.Log
		if err := catchPanic(r.logs.path, "read the log", func() error { return r.logs.read(last, &l) }); err != nil {
			return err
		}
		term = max(term, l.Term)
	}
	if have := r.stable.current().term; have < term {
		return damaged(r.stable.path, "term is %d, but entries of term %d are stored", have, term)
	}
	return nil
}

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
		return meta.Index, meta.Term, err // do not replay the log, which is older than the checkpoint that was just installed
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
		return err // if the terms differ, the log entry at that index is not the committed entry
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

// unapplied yields the entries of the log that the state machine has not applied. It stops at the first
// entry that it cannot read.
func (r *Replica) unapplied(yield func(fsm.Entry) bool) {
	_, last := r.logs.bounds()
	for index := r.appliedIndex() + 1; index <= last; index++ {
		logs, err := r.readBatch(index, index)
		if entries := machineEntries(logs); err != nil || len(entries) > 0 && !yield(entries[0]) {
			return
		}
	}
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

// QuarantineFile is the name of the file that marks a data directory as quarantined. It contains
// the reason.
const QuarantineFile = "quarantined"

// quarantineHint is the advice that the operator gets for a quarantined directory.
const quarantineHint = "this node must not vote again with these files: move the data directory away, and start the node with an empty directory and --join"

// Quarantine permanently marks the data directory dir as unusable, so that Open rejects it. Only
// the first reason is kept. A replica calls Quarantine itself when it detects corruption.
func Quarantine(files disk.FS, dir string, reason error) error {
	path := filepath.Join(dir, QuarantineFile)
	f, err := files.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("quarantine %s: %w", dir, err)
	}
	_, err = io.WriteString(f, reason.Error()+"\n")
	return errors.Join(err, f.Sync(), f.Close(), disk.SyncDir(files, dir))
}

// CheckQuarantine returns a *halt.Error if [Quarantine] was called on the data directory dir. The
// error has the original reason if that was RolledBack, Contradicted or Superseded, and Damaged
// otherwise.
func CheckQuarantine(files disk.FS, dir string) error {
	path := filepath.Join(dir, QuarantineFile)
	text, err := disk.ReadFile(files, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	why := strings.TrimSpace(string(text))
	for _, reason := range []halt.Reason{halt.RolledBack, halt.Contradicted, halt.Superseded} {
		if rest, ok := strings.CutPrefix(why, reason.String()+": "); ok { // the stored reason already includes advice for the operator
			return &halt.Error{Reason: reason, Where: path, Err: fmt.Errorf("quarantined earlier: %s", rest)}
		}
	}
	return &halt.Error{Reason: halt.Damaged, Where: path, Hint: quarantineHint, Err: fmt.Errorf("quarantined earlier: %s", why)}
}

// damaged returns a halt.Damaged error for the file at where. If the cause is an operating system
// error, it returns a plain error instead: the data may be intact, and the caller chooses the
// reason.
func damaged(where, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if halt.FromSystem(err) {
		return fmt.Errorf("%s: %w", where, err)
	}
	return &halt.Error{Reason: halt.Damaged, Where: where, Hint: quarantineHint, Err: err}
}
