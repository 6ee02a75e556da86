// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// Garbage lists agents with deleted versions that no Reclaim has freed yet,
// at most limit (0 for hawser.DefaultPage, never more than hawser.MaxPage).
// The leader proposes a [history.Reclaim] for each.
func (m *Machine) Garbage(limit int) ([]hawser.AgentID, error) {
	v, err := m.View()
	if err != nil {
		return nil, err
	}
	ids, err := v.Garbage(table.Page(limit))
	return ids, errors.Join(err, v.Close())
}

// Repair replaces a content whose bytes are not what was stored, on this replica only. It refuses,
// with hawser.ErrConflict, if the segment has changed since the content was read. Parts follow with
// [Machine.RepairPart]. The log has nothing of it: a crash may undo it.
func (m *Machine) Repair(r history.Repair) error {
	return m.repair(func(db *engine.DB) ([]byte, []byte, error) { return r.Put(db) })
}

// RepairPart is [Machine.Repair] for one part of r.Content.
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
