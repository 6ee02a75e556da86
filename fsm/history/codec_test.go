// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/table/tabletest"
	"github.com/hawserdb/hawser/internal/codec/record"
)

var (
	sampleRef    = hawser.VersionRef{Agent: hawser.AgentID{Namespace: "other", Name: "b/c"}, Number: 300}
	sampleImport = &importRecord{
		archive: hawser.Hash{5}, generation: 300, revision: 301, items: 302, failure: "no", end: 303, all: 304, agents: 305, versions: 306, loose: 307,
		newest: 1e18, stage: importAgents, last: "key", agent: sampleRef.Agent, remaining: 308, seen: 309, inVersions: true,
		segment: 310, parent: table.Place{Segment: 311, Position: 312}, first: 313, shared: true, empty: true,
		content: record.Content{Kind: record.Keyframe, Encoding: record.Zstd, Size: 314, CRC32C: 315, Parts: 316}, partsReceived: 317, sum: 318,
	}
	sampleSegment = &segmentRecord{
		shared: true, parent: table.Place{Segment: 300, Position: 7}, base: record.Chain{Keyframe: 1 << 40, Deltas: 7, DeltaBytes: 300},
		first: 1000, stamp: 5, entries: []segmentEntry{{refs: 0, bytes: 300}, {refs: 300, bytes: 1 << 30, upload: &[16]byte{5}}},
	}
)

// Decoding a record never panics, and the result encodes to the same bytes.
func FuzzStored(f *testing.F) {
	f.Add(table.Encode(nil, &uploadRecord{parts: 3, end: 9, short: 9, bytes: 1 << 18, touched: 1e18}))
	f.Add(table.Encode(nil, sampleImport))
	f.Add(table.Encode(nil, sampleSegment))
	f.Add(table.Encode(nil, &policyRecord{hawser.Retention{KeepLast: 300, KeepDaily: 2}}))
	f.Add(table.Encode(nil, &table.VersionRecord{Number: 6, State: hawser.VersionLive, Segment: 12, Position: 3, Pinned: true, Cuts: 3}))
	f.Add(derivedKey(nil, sampleRef, hawser.VersionRef{Agent: sampleRef.Agent, Number: 1 << 40}))
	f.Fuzz(func(t *testing.T, data []byte) {
		check := func(what string, got []byte) {
			if !bytes.Equal(got, data) {
				t.Fatalf("%s decoded from %x\nencodes to %x", what, data, got)
			}
		}
		tabletest.Recode[uploadRecord](t, data)
		tabletest.Recode[importRecord](t, data)
		tabletest.Recode[segmentRecord](t, data)
		tabletest.Recode[policyRecord](t, data)
		if crc, part, err := parsePart(data); err == nil {
			check("part", append(binary.BigEndian.AppendUint32([]byte{table.StoredFormat}, crc), part...))
		}
		if v, exists, ok := parseCandidate(data); ok {
			c, err := table.Parse[table.VersionRecord](data)
			if err == nil && (v != candidate{c.Number, c.Created, c.Size, c.Stored, c.Place(), c.Holds() != 0, c.State == hawser.VersionBad} || exists == (c.State == hawser.VersionGone)) {
				t.Fatalf("%+v is seen as %+v", c, v)
			}
		}
		if source, version, ok := splitDerivedKey(data); ok && table.ValidAgent(source.Agent) && table.ValidAgent(version.Agent) {
			check("key of a derived version", derivedKey(nil, source, version))
		}
	})
}
