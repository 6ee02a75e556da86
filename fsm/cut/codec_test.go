// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cut

import (
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/table/tabletest"
)

// Decoding a record never panics, and the result encodes to the same bytes.
func FuzzStored(f *testing.F) {
	f.Add(table.Encode(nil, &cutRecord{
		name: hawser.AgentID{Namespace: "default", Name: "c"}, digest: hawser.Hash{1}, label: "l", byPrefix: true, prefix: "p", created: 1e18, revision: 300,
		agents: []cutAgent{{"a", 301}, {"b", 1}}, rolledBack: 2,
		rollbacks: []cutRollback{{nonce: hawser.Nonce{2}, revision: 302, time: 1e18, leaveOut: true, instance: "i", reason: "r", made: []uint64{303, 0}}},
	}))
	f.Fuzz(func(t *testing.T, data []byte) { tabletest.Recode[cutRecord](t, data) })
}
