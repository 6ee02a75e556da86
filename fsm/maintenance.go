// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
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
		pieces, err = db.SplitRanges(size)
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
	defer m.releaseOrLog(s)
	return use(s.db)
}

// Garbage lists up to limit agents with deleted versions that have not been reclaimed. A limit of 0
// means hawser.DefaultPage, and the maximum is hawser.MaxPage. The leader proposes a
// [history.Reclaim] for each agent.
func (m *Machine) Garbage(limit int) ([]hawser.AgentID, error) {
	v, err := m.View()
	if err != nil {
		return nil, err
	}
	ids, err := v.Garbage(table.Page(limit))
	return ids, errors.Join(err, v.Close())
}

// Repair replaces a corrupt keyframe or delta on this replica only. It returns hawser.ErrConflict
// if the segment has changed since the intact copy was read. Parts are repaired afterwards with
// [Machine.RepairPart]. A repair is not in the Raft log, so a crash may undo it.
func (m *Machine) Repair(r history.Repair) error {
	return m.repair(func(db *engine.DB) ([]byte, []byte, error) { return r.Put(db) })
}

// RepairPart is like [Machine.Repair] for one part of r.Content.
func (m *Machine) RepairPart(r history.Repair, index uint32, data []byte) error {
	return m.repair(func(db *engine.DB) ([]byte, []byte, error) { return r.PutPart(db, index, data) })
}

func (m *Machine) repair(put func(*engine.DB) (key, value []byte, err error)) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	return m.withStore(func(db *engine.DB) error {
		key, value, err := put(db)
		if err != nil {
			return err
		}
		batch := db.NewBatch()
		batch.Set(key, value)
		return batch.Commit()
	})
}
