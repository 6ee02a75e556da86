// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

func importKey() []byte { return []byte("mimport") }

// importRecord is how far an import has come. It stays when the import has
// ended, so that a repeat is recognised.
type importRecord struct {
	archive              hawser.Hash
	generation, revision uint64
	// items counts the items that were applied; failure is why the next one
	// was refused.
	items   uint64
	failure string
	// end is the revision that the end made, 0 before.
	end uint64
	// all counts the agents, agents those with a live version.
	all, agents, versions uint64
	// loose counts the segments whose last content nothing refers to so far.
	loose uint64
	// newest is the newest stamp of an item.
	newest int64

	// stage is that of the last policy, floor or agent, and last its key.
	stage importStage
	last  string
	// agent is the last agent; it has want versions more to come, above number
	// seen. Late says that a version came, so that no segment may.
	agent hawser.AgentID
	want  uint64
	seen  uint64
	late  bool
	// segment is the last segment of that agent, and parent and first of it.
	segment uint64
	parent  table.Place
	first   uint32
	shared  bool
	// empty says that no content of it came yet.
	empty bool
	// content waits for parts: got came, with that checksum so far.
	content record.Content
	got     uint32
	sum     uint32

	// journal is that of [Work].
	journal uint64
}

type importStage uint8

const (
	importPolicies importStage = iota
	importFloors
	importAgents
	importWork // from [table.Level2] on
)

// Fields implements [table.Record].
func (i *importRecord) Fields(f *table.Fields) {
	f.Format()
	f.Raw(i.archive[:])
	f.Uint(&i.generation, &i.revision, &i.items, &i.end, &i.all, &i.agents, &i.versions, &i.loose)
	f.Int63(&i.newest)
	f.String(&i.failure)
	f.Byte((*byte)(&i.stage))
	f.String(&i.last)
	f.Agent(&i.agent)
	f.Uint(&i.want, &i.seen)
	f.Bool(&i.late)
	f.Uint(&i.segment, &i.parent.Segment)
	f.Uint32(&i.parent.Position, &i.first)
	f.Bool(&i.shared, &i.empty)
	f.Byte((*byte)(&i.content.Kind))
	f.Byte((*byte)(&i.content.Encoding))
	f.Uint(&i.content.Size)
	f.Uint32(&i.content.CRC32C, &i.content.Parts, &i.got, &i.sum)
	if f.More(i.journal != 0) {
		f.Uint(&i.journal)
		f.Check(i.journal != 0)
	}
	f.Check(i.stage <= importWork)
}

// importing returns the import that is under way or has ended last, nil for none.
func (c Histories) importing() (*importRecord, error) {
	value, err := c.Get(importKey())
	if err != nil || value == nil {
		return nil, err
	}
	rec, err := table.Parse[importRecord](value)
	if err != nil {
		return nil, table.Damaged("import", err)
	}
	return rec, nil
}

// Imported reports whether the cluster was restored from an archive.
func (c Histories) Imported() (bool, error) {
	rec, err := c.importing()
	return rec != nil && rec.end != 0, err
}
