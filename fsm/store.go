// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"sync/atomic"

	"github.com/hawserdb/hawser/internal/storage/engine"
)

// store is a reference-counted engine. The machine holds one reference to its current store, and
// each view holds one.
type store struct {
	db   *engine.DB
	refs atomic.Int64
	// retired is set when another store replaces this one, before the machine releases its
	// reference. The files are then no longer needed.
	retired atomic.Bool
}

func newStore(db *engine.DB) *store {
	s := &store{db: db}
	s.refs.Store(1)
	return s
}

// acquire returns the current store, which the caller must release.
func (m *Machine) acquire() (*store, error) {
	if err := m.stopped(); err != nil {
		return nil, err
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.store == nil {
		return nil, errClosed
	}
	m.store.refs.Add(1) // already positive, because the machine holds a reference
	return m.store, nil
}

// release drops a reference. Dropping the last one closes the store, and deletes its files if it is
// retired.
func (m *Machine) release(s *store) error {
	if s.refs.Add(-1) > 0 {
		return nil
	}
	dir := s.db.Dir()
	if err := s.db.Discard(); err != nil { // callers that need durability have flushed
		return err
	}
	if !s.retired.Load() {
		return nil
	}
	if err := m.home.Remove(dir); err != nil {
		// The next start removes it.
		m.opts.Logger.Warn("cannot remove a replaced store", "dir", dir, "error", err)
	}
	return nil
}

// done calls release and logs its error.
func (m *Machine) done(s *store) {
	if err := m.release(s); err != nil {
		m.opts.Logger.Warn("cannot close a store", "dir", s.db.Dir(), "error", err)
	}
}
