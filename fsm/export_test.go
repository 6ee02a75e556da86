// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"testing"

	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// CountKeys counts the stored keys by their first byte, which identifies the record type.
func CountKeys(t *testing.T, m *Machine) map[byte]int {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	it, err := v.Snap.Iter([]byte{0}, []byte{0xff})
	if err != nil {
		t.Fatal(err)
	}
	counts := map[byte]int{}
	for it.Next() {
		counts[it.Key()[0]]++
	}
	if err := it.Close(); err != nil {
		t.Fatal(err)
	}
	return counts
}

// PreloadSome loads the given number of records into the cache. Unlike Preload, it does so even if
// the machine has few agents.
func PreloadSome(m *Machine, records int) error {
	_, err := m.preload(records)
	return err
}

// PretendStaged overwrites the machine's count of uploaded bytes that no save has used yet.
func PretendStaged(m *Machine, bytes uint64) {
	m.applying.Lock()
	defer m.applying.Unlock()
	p := *m.published.Load()
	p.state.Staged = bytes
	m.published.Store(&p)
}

// PretendTally sets a namespace's counts of open transactions and of bytes in staged votes.
func PretendTally(m *Machine, namespace string, open, staged uint64) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.cache = table.NewRowCache(m.opts.AgentBytes)
	return m.withStore(func(db *engine.DB) error {
		batch := db.NewBatch()
		batch.Set(append([]byte{table.PrefixTally}, namespace...), table.Encode(nil, &storedTally{open: open, staged: staged}))
		return batch.Commit()
	})
}
