// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

// BenchmarkExport reads the histories of agents that saved whole, small states by turns, as for an
// archive. One operation is one version.
func BenchmarkExport(b *testing.B) {
	const agents, versions, together = 8, 5000, 64
	m := open(b, b.TempDir(), fsm.Options{})
	var index uint64
	for n := 0; n < agents*versions; n += together {
		var encoded [][]byte
		for i := n; i < n+together; i++ {
			s := &history.Save{
				Agent:    hawser.AgentID{Namespace: "default", Name: fmt.Sprintf("load/%d", i%agents)},
				Request:  history.Request{Seen: uint64(i / agents)},
				Instance: "bench-1", ContentType: "text/plain", Content: record.EncodeKeyframe(fmt.Append(nil, i)),
			}
			binary.BigEndian.PutUint64(s.Request.Nonce[:], uint64(i))
			encoded = append(encoded, fsm.AppendCommand(nil, s))
		}
		index++
		if _, err := m.Apply([]fsm.Entry{{Index: index, Term: 1, Kind: fsm.EntryCommand, Data: fsm.AppendBatch(nil, fsm.BatchID{}, int64(index), encoded)}}); err != nil {
			b.Fatal(err)
		}
	}
	if err := m.Flush(); err != nil {
		b.Fatal(err)
	}
	b.ResetTimer()
	b.ReportAllocs()
	for n := 0; n < b.N; n += agents * versions {
		view, err := m.View()
		if err != nil {
			b.Fatal(err)
		}
		found := 0
		if err := view.Export(b.Context(), "", "", func(item snapshot.Item) error {
			if _, ok := item.(*snapshot.Version); ok {
				found++
			}
			return nil
		}); err != nil || found != agents*versions {
			b.Fatalf("%d versions: %v", found, err)
		}
		if err := view.Close(); err != nil {
			b.Fatal(err)
		}
	}
}
