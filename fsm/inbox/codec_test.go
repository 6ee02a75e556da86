// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/table/tabletest"
)

// Decoding a record never panics, and the result encodes to the same bytes.
func FuzzStored(f *testing.F) {
	f.Add(table.Encode(nil, &inboxRecord{last: 300, first: 7, count: 2, bytes: 1 << 20, floor: 5, cleared: 3}))
	f.Add(table.Encode(nil, &messageRecord{
		sent: 1e18, revision: 300, from: "a/b", version: 301, id: hawser.MessageID{Session: hawser.SessionID{1}, Sequence: 302},
		instance: "i", labels: map[string]string{"k": "v"}, payload: []byte("m"),
	}))
	f.Add(table.Encode(nil, &sessionRecord{
		instance: "i", deadline: 1e18, touched: 1e18 + 1, ended: true, sequence: 300, digest: hawser.Hash{1}, agent: "a", number: 301, revision: 302, sent: 1e18,
		timeoutEnd: 1e18 + 2, timeoutFence: 303,
	}))
	f.Add(table.Encode(nil, &countRecord{300}))
	f.Fuzz(func(t *testing.T, data []byte) {
		tabletest.Recode[inboxRecord](t, data)
		tabletest.Recode[messageRecord](t, data)
		tabletest.Recode[sessionRecord](t, data)
		tabletest.Recode[countRecord](t, data)
	})
}
