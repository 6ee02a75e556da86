// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"errors"
	"fmt"

	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// Checkpoint makes a consistent and durable copy of the state in dir, which
// must not exist, by hard links where it can. It returns how far the copy has
// come, which is at least what was applied before the call.
func (m *Machine) Checkpoint(dir string) (Meta, error) {
	s, err := m.acquire()
	if err != nil {
		return Meta{}, err
	}
	defer m.done(s)
	if err := s.db.Checkpoint(dir); err != nil {
		return Meta{}, fmt.Errorf("checkpoint: %w", err)
	}
	return ReadMeta(dir, m.opts)
}

// ReadMeta returns how far the state in dir has come, which [Machine.Checkpoint]
// made and nobody has open. It changes nothing. Errors are *halt.Error values.
func ReadMeta(dir string, opts Options) (Meta, error) {
	p, err := read(dir, opts)
	return p.Meta, err
}

// ReadMarks is [ReadMeta] for the replica digests.
func ReadMarks(dir string, opts Options) (Marks, error) {
	p, err := read(dir, opts)
	return p.Marks, err
}

func read(dir string, opts Options) (progress, error) {
	db, err := engine.Open(dir, engine.Options{Logger: opts.Logger, FS: opts.FS, Keys: opts.Keys, ErrorIfMissing: true, ReadOnly: true, CacheBytes: 1 << 20})
	if err != nil {
		return progress{}, err
	}
	p, err := load(db, max(opts.MaxLevel, MaxLevel))
	return p, errors.Join(err, db.Discard())
}

// Swap replaces the whole state by the one in dir, a checkpoint on the same
// file system, which it moves. Index, term and configuration become those of
// meta. When it returns nil the new state is durable and in use; after a crash
// it is either the old or the new one. Views of the old state stay valid.
//
// It refuses, changing nothing, to go backward, and a state of another cluster
// or of a feature level that this binary does not know; dir is then gone. The
// machine goes on after such a refusal, but not after an error of the engine.
func (m *Machine) Swap(dir string, meta Meta) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	if err := m.stopped(); err != nil {
		return err
	}
	if m.store == nil { // changed under applying only
		return errClosed
	}
	if have := m.published.Load().Index; meta.Index < have {
		return fmt.Errorf("swap to index %d: the machine has applied %d and never goes back", meta.Index, have)
	}
	meta.Configuration = append([]byte{}, meta.Configuration...)
	db, err := m.home.Stage(dir)
	if err != nil {
		return fmt.Errorf("swap: %w", err)
	}
	p, err := m.adopt(db, meta)
	if err != nil {
		return errors.Join(fmt.Errorf("swap: %w", err), db.Discard(), m.home.Unstage())
	}
	if err := m.home.Switch(); err != nil {
		// Whether the pointer is durable is unknown: only a restart can tell.
		return m.stop(halt.Wrap(halt.Engine, "state directory", err))
	}
	m.use(newStore(db), p)
	return nil
}

// adopt checks a staged state and writes meta into it, durably. Its marks stay.
func (m *Machine) adopt(db *engine.DB, meta Meta) (*progress, error) {
	p, err := load(db, m.opts.MaxLevel)
	if err != nil {
		return nil, err
	}
	none, own := [16]byte{}, m.Info().ClusterID
	if own != none && p.state.Cluster != none && own != p.state.Cluster {
		return nil, fmt.Errorf("the state is of cluster %x, this machine's of cluster %x", p.state.Cluster, own)
	}
	p.Meta = meta
	batch := db.NewBatch()
	batch.Delete([]byte(configurationKey))
	p.put(batch, &progress{})
	if err := batch.Commit(); err != nil {
		return nil, err
	}
	return &p, db.Flush()
}

// use makes next the store in use and retires the one before.
func (m *Machine) use(next *store, p *progress) {
	m.recent = table.NewRecent(m.opts.AgentBytes)
	m.mu.Lock()
	old := m.store
	m.store = next
	m.mu.Unlock()
	m.publish(p)
	old.retired.Store(true)
	m.done(old)
}
