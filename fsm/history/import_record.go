// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

func importKey() []byte { return []byte("mimport") }

// importRecord is the stored progress of an import. It is kept after the import ends, so that
// retries are recognized.
type importRecord struct {
	archive              hawser.Hash
	generation, revision uint64
	// items counts the applied items. failure is the reason why the next item was rejected.
	items   uint64
	failure string
	// end is the revision of the ImportEnd, or 0 until then.
	end uint64
	// all counts all agents, and agents counts those with a live version.
	all, agents, versions uint64
	// loose counts the segments whose last content is not referenced yet.
	loose uint64
	// newest is the newest timestamp in any item.
	newest int64

	// stage and last are the type and key of the last policy, floor or agent.
	stage importStage
	last  string
	// agent is the current agent. want counts its remaining versions, which must be above number
	// seen. late is set once a version has arrived, after which segments are not allowed.
	agent hawser.AgentID
	want  uint64
	seen  uint64
	late  bool
	// segment is the agent's current segment, which parent, first and shared describe.
	segment uint64
	parent  table.Place
	first   uint32
	shared  bool
	// empty is set until the segment's first content arrives.
	empty bool
	// content is the multi-part content being imported. got counts the parts received, and sum is
	// their running checksum.
	content record.Content
	got     uint32
	sum     uint32

	// journal stores the Journal field of [Work].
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

// importing returns the record of the current or last import, or nil.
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
