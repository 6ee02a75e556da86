// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"fmt"

	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/halt"
)

// EntryKind identifies the contents of a log entry.
type EntryKind uint8

const (
	// EntryCommand holds a batch made by [AppendBatch].
	EntryCommand EntryKind = iota + 1
	// EntryConfiguration holds a cluster configuration, which the machine stores as opaque bytes.
	EntryConfiguration
)

// Entry is one committed log entry.
type Entry struct {
	Index, Term uint64
	Kind        EntryKind
	// Data is neither modified nor retained, but the returned [Applied] aliases it.
	Data []byte
}

// Result is the result of one command.
type Result = table.Result

// Applied is the result of one entry. It aliases the entry's data.
type Applied struct {
	Index, Term uint64
	// ID, Commands and Results describe the entry's batch, with one result per command. They are
	// empty for a configuration entry and for an entry that was already applied.
	ID       BatchID
	Commands []Command
	Results  []Result
	// Digest is the replica digest after the entry, or 0 if Commands is empty.
	Digest uint64
}

// Apply applies committed entries, which must be in ascending index order, and returns one Applied
// for each. It skips entries at or below the applied index. An error is a *halt.Error and stops the
// machine permanently; none of the call's changes become visible.
func (m *Machine) Apply(entries []Entry) ([]Applied, error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	s, err := m.acquire()
	if err != nil {
		return nil, err
	}
	out, err := m.apply(s, entries)
	if err != nil {
		err = m.stop(err)
	}
	if closeErr := m.release(s); err == nil {
		err = closeErr
	}
	return out, err
}

func (m *Machine) apply(s *store, entries []Entry) ([]Applied, error) {
	before := m.published.Load()
	p := *before
	out := make([]Applied, len(entries))
	if p.state.Level >= table.Level3 {
		s.db.SeparateLongValues()
	}
	batch := s.db.NewBatch()
	tx := table.NewTx(s.db, m.cache, batch, p.state)
	tx.MaxLevel = m.opts.MaxLevel
	tx.LogChangesTo(&m.changes)
	for i, e := range entries {
		out[i] = Applied{Index: e.Index, Term: e.Term}
		if e.Index <= p.Index {
			continue
		}
		if err := applyEntry(tx, e, &out[i], &p.Meta, &p.Marks); err != nil {
			_ = batch.Close() // nothing was committed; report the apply error
			return nil, fmt.Errorf("log entry %d of term %d: %w", e.Index, e.Term, err)
		}
		p.Index, p.Term = e.Index, e.Term
		m.executed.Add(1)
	}
	if p.Index == before.Index {
		return out, batch.Close()
	}
	p.state = tx.State
	p.put(batch, before)
	if err := batch.Commit(); err != nil {
		return nil, err
	}
	m.cache = tx.UpdateCache()
	m.publish(&p)
	return out, nil
}

func applyEntry(tx *table.Tx, e Entry, out *Applied, meta *Meta, marks *Marks) error {
	switch e.Kind {
	case EntryConfiguration:
		meta.Configuration = append([]byte{}, e.Data...)
		meta.ConfigurationIndex = e.Index
		return nil
	case EntryCommand:
		before := tx.State
		if err := applyCommands(tx, e.Data, out); err != nil {
			return err
		}
		if err := tx.Finish(); err != nil {
			return err
		}
		if err := tx.WriteChanges(&before); err != nil {
			return err
		}
		marks.Applied = Mark{e.Index, tx.Digest(marks.Applied.Digest, e.Index, e.Term, e.Data)}
		out.Digest = marks.Applied.Digest
		if tx.ChecksDigest {
			marks.Checked, tx.ChecksDigest = marks.Applied, false
		}
		return nil
	}
	return &halt.Error{Reason: halt.Level, Err: fmt.Errorf("entry of unknown kind %d", e.Kind)}
}

func applyCommands(tx *table.Tx, data []byte, out *Applied) error {
	b, err := DecodeBatch(data)
	if err != nil {
		return err
	}
	tx.State.Time = max(tx.State.Time, b.Time)
	out.ID, out.Commands = b.ID, b.Commands
	out.Results = make([]Result, len(b.Commands))
	for i, cmd := range b.Commands {
		if level := LevelOf(cmd); level > tx.State.Level {
			return levelError(fmt.Errorf("the command needs feature level %d, but the state machine is at level %d", level, tx.State.Level))
		}
		if tx.State.Importing && !TraitsOf(cmd).DuringImport {
			out.Results[i], _ = tx.Refuse(table.ErrImporting())
			continue
		}
		tx.Begin()
		if out.Results[i], err = cmd.Apply(tx); err != nil {
			return err
		}
		if err := twophase.Of(tx).ReviewQueues(&out.Results[i]); err != nil {
			return err
		}
		if err := inbox.DiscardAnswers(tx); err != nil {
			return err
		}
		if err := stream.Refresh(tx); err != nil {
			return err
		}
		if err := (queue.Index{Tx: tx}).Refresh(); err != nil {
			return err
		}
		out.Results[i].Events = tx.LogEvents()
		out.Results[i].Scheduled, tx.Scheduled = tx.Scheduled, nil
		if tx.State.Level >= table.Level2 {
			if err := audit.AddFacts(tx, factsOf(cmd, &out.Results[i])...); err != nil {
				return err
			}
		}
		if b.Notes == nil || b.Notes[i] == nil {
			continue
		}
		if tx.State.Level < table.Level2 {
			return levelError(fmt.Errorf("the command has an audit note, but the state machine is at feature level %d", tx.State.Level))
		}
		if err := audit.Add(tx, b.Notes[i], &out.Results[i]); err != nil {
			return err
		}
	}
	return nil
}
