// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/table/tabletest"
)

// Decoding a record never panics, and the result encodes to the same bytes.
func FuzzStored(f *testing.F) {
	f.Add(table.Encode(nil, &tallyRecord{open: 300, staged: 1 << 30}))
	f.Add([]byte{table.StoredFormat, 3, 2, 0}) // a record of counters that spells out a newer field although its value is zero, which the encoder never does
	f.Add(dueKey(1e18, hawser.TxnID{Namespace: "default", ID: "t-1"}))
	f.Fuzz(func(t *testing.T, data []byte) {
		tabletest.Recode[tallyRecord](t, data)
		if id, ok := splitDueKey(data); ok && validTxn(id) && data[0] == table.PrefixDue {
			if key := dueKey(int64(binary.BigEndian.Uint64(data[1:])), id); !bytes.Equal(key, data) {
				t.Errorf("key %x of a time is read as %x", data, key)
			}
		}
	})
}
