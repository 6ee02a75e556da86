// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"
	"testing"

	"github.com/hawserdb/hawser/internal/storage/engine"
)

// count is a row that holds a number, and exists unless the number is 0.
type count struct {
	Row
	id, value uint64
}

func (n *count) AppendKey(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(append(dst, 'N'), n.id)
}
func (n *count) Exists() bool     { return n.value != 0 }
func (n *count) Fields(f *Fields) { f.Uint(&n.value) }

var counts = Family[uint64, *count]{Prefix: 'N', What: "number", New: func(id uint64) *count { return &count{id: id} }, Cached: true}

// empty is a source that holds nothing.
type empty struct{}

func (empty) Get([]byte) ([]byte, bool, error)              { return nil, false, nil }
func (empty) Iter([]byte, []byte) (*engine.Iterator, error) { panic("nothing is scanned") }

// Rows of earlier batches are cached with their changes, up to a limit, and removed rows are
// evicted.
func TestFamily_Recent(t *testing.T) {
	recent := &RowCache{}
	change := func(id, value uint64) {
		t.Helper()
		tx := NewTx(empty{}, recent, nil, State{Level: Level1})
		n, err := counts.Get(tx, id)
		if err != nil {
			t.Fatal(err)
		}
		n.value, n.Changed = value, true
		if err := tx.Finish(); err != nil {
			t.Fatal(err)
		}
		recent = tx.UpdateCache()
	}
	kept := func(id uint64) uint64 {
		t.Helper()
		n, err := counts.Get(NewTx(empty{}, recent, nil, State{Level: Level1}), id)
		if err != nil {
			t.Fatal(err)
		}
		return n.value
	}
	for id := range uint64(3 * maxRecent) {
		if change(id, id+1); kept(id) != id+1 {
			t.Fatalf("row %d was not kept", id)
		}
		if n := len(rowsOf(&counts, &recent.rows).known); n > maxRecent {
			t.Fatalf("%d rows are kept, %d at most are wanted", n, maxRecent)
		}
	}
	change(3*maxRecent-1, 0)
	if kept(3*maxRecent-1) != 0 || len(rowsOf(&counts, &recent.rows).known) == 0 {
		t.Error("a row that is gone was kept, or all were forgotten")
	}
}

// Claim: the cache of encoded values grows with the number of agents, up to a limit. It still
// serves a written row after the smaller cache of decoded rows has evicted that row.
func TestRecent_GrowsWithAgents(t *testing.T) {
	const agentBytes, rows = 512 << 10, 3 * maxRecent
	for agents, want := range map[uint64]int{1024: agentBytes / 2, 1025: agentBytes, 1 << 40: 2 * agentBytes} {
		recent := NewRowCache(agentBytes)
		for id := range uint64(rows) {
			tx := NewTx(empty{}, recent, nil, State{Level: Level1, Agents: agents})
			counts.Add(tx, id, &count{Changed: true, id: id, value: id + 1})
			if err := tx.Finish(); err != nil {
				t.Fatal(err)
			}
			recent = tx.UpdateCache()
		}
		n, err := counts.Get(NewTx(empty{}, recent, nil, State{Level: Level1}), 7)
		if err != nil || n.value != 8 || recent.values.bytes != want {
			t.Errorf("with %d agents: row 7 is %d (%v), and the room %d bytes, want %d", agents, n.value, err, recent.values.bytes, want)
		}
	}
}
