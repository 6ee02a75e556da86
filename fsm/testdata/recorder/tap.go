// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

// Tap receives each command entry that any machine applies, with the replica digests before and
// after it. Machines of parallel tests call it concurrently.
var Tap func(e Entry, before, after uint64)

// Apply wraps the release's method, which scripts/record-logs.sh has renamed.
func (m *Machine) Apply(entries []Entry) ([]Applied, error) {
	marks, _ := m.Marks() // a stopped machine returns its error below
	out, err := m.applyUntapped(entries)
	if err != nil || Tap == nil {
		return out, err
	}
	before := marks.Applied.Digest
	for i, applied := range out {
		if len(applied.Commands) > 0 {
			Tap(entries[i], before, applied.Digest)
			before = applied.Digest
		}
	}
	return out, nil
}
