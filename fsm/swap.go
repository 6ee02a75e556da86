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

// Checkpoint makes a consistent and durable copy of the state in dir, which must not exist. It uses
// hard links where possible. It returns the copy's log position, which includes everything applied
// before the call.
func (m *Machine) Checkpoint(dir string) (Meta, error) {
	s, err := m.acquire()
	if err != nil {
		return Meta{}, err
	}
	defer m.releaseOrLog(s)
	if err := s.db.Checkpoint(dir); err != nil {
		return Meta{}, fmt.Errorf("checkpoint: %w", err)
	}
	return ReadMeta(dir, m.opts)
}

// ReadMeta returns the log position of the checkpoint in dir, which must not be open. It does not
// modify dir. Errors are *halt.Error values.
func ReadMeta(dir string, opts Options) (Meta, error) {
	p, err := read(dir, opts)
	return p.Meta, err
}

// ReadMarks is like [ReadMeta], but returns the replica digests.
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

// Swap replaces the whole state with the checkpoint in dir, which must be on the same file system
// and is moved. The index, term and configuration are taken from meta. When Swap returns nil, the
// new state is durable and in use. A crash leaves either the old or the new state. Views of the old
// state stay valid.
//
// Swap rejects an index below the applied index, the state of another cluster, and an unsupported
// feature level. The machine is then unchanged and keeps running, but dir may have been removed. An
// engine error stops the machine.
func (m *Machine) Swap(dir string, meta Meta) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	if err := m.stopped(); err != nil {
		return err
	}
	if m.store == nil { // reading m.store is safe here, because it is written only while m.applying is held
		return errClosed
	}
	if have := m.published.Load().Index; meta.Index < have {
		return fmt.Errorf("cannot swap to index %d: the state machine has already applied index %d", meta.Index, have)
	}
	meta.Configuration = append([]byte{}, meta.Configuration...)
	db, err := m.home.Stage(dir)
	if err != nil {
		return fmt.Errorf("swap: %w", err)
	}
	p, err := m.prepareSwap(db, meta)
	if err != nil {
		return errors.Join(fmt.Errorf("swap: %w", err), db.Discard(), m.home.Unstage())
	}
	if err := m.home.Switch(); err != nil {
		// The switch to the new store may or may not be durable. Only a restart shows which store
		// is current.
		return m.stop(halt.Wrap(halt.Engine, "state directory", err))
	}
	m.install(newStore(db), p)
	return nil
}

// prepareSwap validates a staged state and durably writes meta into it. The state keeps its replica
// digests.
func (m *Machine) prepareSwap(db *engine.DB, meta Meta) (*progress, error) {
	p, err := load(db, m.opts.MaxLevel)
	if err != nil {
		return nil, err
	}
	none, own := [16]byte{}, m.Info().ClusterID
	if own != none && p.state.Cluster != none && own != p.state.Cluster {
		return nil, fmt.Errorf("the state belongs to cluster %x, but this state machine belongs to cluster %x", p.state.Cluster, own)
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

// install makes next the current store and retires the previous one.
func (m *Machine) install(next *store, p *progress) {
	m.cache = table.NewRowCache(m.opts.AgentBytes)
	m.changes = table.ChangeLog{MaxBytes: m.opts.ChangeLogBytes}
	m.mu.Lock()
	old := m.store
	m.store = next
	m.mu.Unlock()
	m.publish(p)
	old.retired.Store(true)
	m.releaseOrLog(old)
}
