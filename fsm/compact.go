// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"context"

	"github.com/hawserdb/hawser/internal/storage/engine"
)

// Compact immediately frees the disk space of data removed from this replica's store. It does not
// change the visible state, and may take as long as reading and writing the whole state. If ctx
// ends first, Compact returns its error.
func (m *Machine) Compact(ctx context.Context) error {
	return m.withStore(func(db *engine.DB) error { return db.CompactAll(ctx) })
}

// Pieces splits the store into key ranges of about size bytes on disk, for [Machine.CompactPiece].
func (m *Machine) Pieces(size uint64) (pieces []engine.Range, err error) {
	err = m.withStore(func(db *engine.DB) error {
		pieces, err = db.Pieces(size)
		return err
	})
	return pieces, err
}

// CompactPiece is like Compact for one key range.
func (m *Machine) CompactPiece(ctx context.Context, piece engine.Range) error {
	return m.withStore(func(db *engine.DB) error { return db.Compact(ctx, piece) })
}

// Settle calls [engine.DB.Settle] on this replica's store.
func (m *Machine) Settle(ctx context.Context) error {
	return m.withStore(func(db *engine.DB) error { return db.Settle(ctx) })
}

// withStore calls use and keeps the store open until it returns.
func (m *Machine) withStore(use func(*engine.DB) error) error {
	s, err := m.acquire()
	if err != nil {
		return err
	}
	defer m.done(s)
	return use(s.db)
}
