// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Sum says what bytes a replica has in one place. Replicas that are as far as
// each other have equal sums, if nothing altered their bytes.
type Sum struct {
	Segment uint64
	// Stamp is the segment's.
	Stamp    uint64
	Position uint32
	// Bytes is the length of the stored form, its parts included, and CRC32C
	// the checksum of it as it is now. Both are 0 for what is missing.
	Bytes  uint64
	CRC32C uint32
}

// Sums returns a version with the sums of all that it is rebuilt from, keyframe
// first; number 0 is the head. It says nothing about whether the bytes are
// right. Errors are those of Version.
func (v *View) Sums(id hawser.AgentID, number uint64) (hawser.Version, []Sum, error) {
	rec, err := v.version(id, number)
	if err != nil {
		return hawser.Version{}, nil, err
	}
	way, _, err := v.way(rec)
	if err != nil {
		return hawser.Version{}, nil, err
	}
	sums := make([]Sum, len(way))
	for i, at := range way {
		if sums[i], err = v.sum(at); err != nil {
			return hawser.Version{}, nil, err
		}
	}
	return rec.Version(id), sums, nil
}

func (v *View) sum(at table.Place) (Sum, error) {
	s, err := v.segment(at, 0)
	if err != nil {
		return Sum{}, err
	}
	sum := Sum{Segment: at.Segment, Stamp: s.stamp, Position: at.Position}
	raw, ok, err := v.Snap.Get(contentKey(nil, at.Segment, at.Position))
	if err != nil || !ok {
		return sum, err
	}
	sum.add(raw)
	content, err := record.ParseContent(raw)
	if err != nil {
		return sum, nil //nolint:nilerr // the sum says that it is another content
	}
	for index := range min(content.Parts, maxParts) {
		raw, _, err := v.Snap.Get(partKey(nil, content.Upload, index))
		if err != nil {
			return sum, err
		}
		sum.add(raw)
	}
	return sum, nil
}

var sumTable = crc32.MakeTable(crc32.Castagnoli)

func (s *Sum) add(raw []byte) {
	s.Bytes += uint64(len(raw))
	s.CRC32C = crc32.Update(s.CRC32C, sumTable, raw)
}

// ContentAt returns what is stored in a place, and the stamp of its segment.
// Data that are inline are checked, those in parts left out. Errors match
// hawser.ErrNotFound and hawser.ErrCorrupt, which is also the answer where a lone keyframe has gone.
func (v *View) ContentAt(segment uint64, position uint32) (c record.Content, stamp uint64, err error) {
	at := table.Place{Segment: segment, Position: position}
	s, err := readSegment(v.Snap, segment)
	if s.entries == nil {
		s = lone(v.State.Level, at, 0)
	}
	if err == nil && s.entry(position) == nil {
		err = &hawser.Error{Code: hawser.CodeNotFound, Op: "content", Msg: fmt.Sprintf("there is no position %d of segment %d", position, segment)}
	}
	if err != nil {
		return record.Content{}, 0, err
	}
	c, err = v.content(at)
	return c, s.stamp, err
}

// Repair is a content as another replica has it.
type Repair struct {
	// Version needs the content.
	Version hawser.VersionRef
	Segment uint64
	// Stamp is the segment's where Content was read.
	Stamp    uint64
	Position uint32
	Content  record.Content
}

// Put returns the key and the value to write for a content that a replica repairs. It refuses, with
// hawser.ErrConflict, if the segment has changed since the content was read.
func (r *Repair) Put(src table.Source) (key, value []byte, err error) {
	if err := checkInline(r.Content); err != nil {
		return nil, nil, corruptBytes("the content to repair with: " + err.Error())
	}
	return contentKey(nil, r.Segment, r.Position), record.AppendContent(nil, r.Content), r.check(src)
}

// PutPart is [Repair.Put] for one part of r.Content.
func (r *Repair) PutPart(src table.Source, index uint32, data []byte) (key, value []byte, err error) {
	if index >= r.Content.Parts || len(data) > partSize {
		return nil, nil, table.Invalid("repair", fmt.Sprintf("part %d of %d bytes", index, len(data)))
	}
	value = binary.BigEndian.AppendUint32([]byte{table.StoredFormat}, record.Checksum(data))
	return partKey(nil, r.Content.Upload, index), append(value, data...), r.check(src)
}

func (r *Repair) check(src table.Source) error {
	s, err := readSegment(src, r.Segment)
	if err == nil && s.entries == nil { // only its version tells that a lone keyframe is still there
		var rec *table.VersionRecord
		if rec, err = table.ReadVersion(src, new([]byte), r.Version.Agent, r.Version.Number); rec != nil && rec.Segment == r.Segment {
			s = lone(table.Level3, rec.Place(), rec.Stored)
		}
	}
	if err == nil && (s.stamp != r.Stamp || !s.holds(r.Position, r.Content)) {
		err = &hawser.Error{Code: hawser.CodeConflict, Op: "repair", Msg: fmt.Sprintf("segment %d has changed meanwhile", r.Segment)}
	}
	return err
}

// holds reports whether a content matches the entry of a position.
func (s *segmentRecord) holds(position uint32, c record.Content) bool {
	e := s.entry(position)
	switch {
	case e == nil || (e.upload == nil) != (c.Parts == 0):
		return false
	case e.upload != nil:
		return *e.upload == c.Upload
	}
	return e.bytes == uint64(len(c.Data))
}
