// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/table/tabletest"
)

// Claim: a version includes the outcomes of the effects that finished before it in its own
// ancestry, but not the outcomes that a rollback abandoned.
func TestJournal_Reflects(t *testing.T) {
	j := journalRecord{rewinds: []rewind{{10, 10, 7}, {12, 12, 4}, {15, 15, 9}}} // versions 13 and 14 continue from version 4, and version 15 is a copy of version 9
	for _, c := range []struct {
		number, since uint64
		want          bool
	}{
		{9, 9, true},
		{8, 9, false},
		{10, 9, false},
		{10, 7, true},
		{11, 9, false},
		{11, 11, true},
		{10, 10, false},
		{13, 11, false},
		{13, 5, false},
		{13, 4, true},
		{13, 13, true},
		{14, 13, true},
		{12, 12, false},
		{15, 9, true},
		{15, 13, false},
		{15, 10, false},
		{16, 16, true},
		{16, 8, true},
		{16, 11, false},
	} {
		if got := j.reflects(c.number, c.since); got != c.want {
			t.Errorf("version %d reflects what ended at %d: %t", c.number, c.since, got)
		}
	}
	for number := range uint64(20) {
		for since := uint64(1); since < 20; since++ {
			listed := slices.ContainsFunc(j.unreflected(number), func(s span) bool { return s.low <= since && since <= s.high })
			if listed == j.reflects(number, since) {
				t.Errorf("version %d lists what ended at %d as not reflected: %t", number, since, listed)
			}
		}
	}
}

// Decoding a record never panics, and the result encodes to the same bytes.
func FuzzStored(f *testing.F) {
	f.Add(table.Encode(nil, &journalRecord{
		owned: true, children: 300, parent: 2, position: 301, depth: 3, from: 302, inherited: 303, inheritedBytes: 1 << 20,
		next: 304, shared: 300, count: 305, open: 4, bytes: 1 << 19, last: 306, rewinds: []rewind{{200, 300, 2}, {400, 400, 300}},
	}))
	f.Add(table.Encode(nil, &journalRecord{owned: true, next: 304, dropped: indexPos{300, 301}, forgotten: indexPos{200, 201}, staged: 1 << 18}))
	f.Add(table.Encode(nil, &effectRecord{
		sequence: 300, state: hawser.EffectDone, policy: hawser.OnUnknownAsk, nonce: hawser.Nonce{3}, key: "k", description: "d", input: hawser.Hash{4},
		attempts: 2, instance: "i", epoch: 3, head: 301, begun: 1e18, version: 302, since: 302, finished: 1e18 + 1, reason: "r", resolved: true,
		digest: hawser.Hash{5}, size: 303, revision: 304,
	}))
	f.Fuzz(func(t *testing.T, data []byte) {
		tabletest.Recode[journalRecord](t, data)
		tabletest.Recode[effectRecord](t, data)
	})
}
