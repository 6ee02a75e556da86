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

// Sum is the checksum of the bytes that a replica stores for one keyframe or delta. Replicas at the
// same applied index have equal sums unless their bytes are corrupt.
type Sum struct {
	Segment uint64
	// Stamp is the segment's change counter, which increases whenever one of its keyframes or
	// deltas is removed or replaced.
	Stamp    uint64
	Position uint32
	// Bytes is the length of the stored form, including parts, and CRC32C is its freshly computed
	// checksum. Both are 0 for a missing content.
	Bytes  uint64
	CRC32C uint32
}

// Sums returns a version and the checksums of the keyframe and deltas that rebuild it, keyframe
// first. Number 0 means the head. Sums does not check that the bytes are correct. Errors are those
// of Version.
func (v *View) Sums(id hawser.AgentID, number uint64) (hawser.Version, []Sum, error) {
	rec, err := v.version(id, number)
	if err != nil {
		return hawser.Version{}, nil, err
	}
	chain, _, err := v.deltaChain(rec)
	if err != nil {
		return hawser.Version{}, nil, err
	}
	sums := make([]Sum, len(chain))
	for i, at := range chain {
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
		return sum, nil //nolint:nilerr // do not fail: the checksum differs from the other replicas', which reveals the corruption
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

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (s *Sum) add(raw []byte) {
	s.Bytes += uint64(len(raw))
	s.CRC32C = crc32.Update(s.CRC32C, castagnoli, raw)
}

// ContentAt returns the keyframe or delta at the given segment and position, and the segment's
// stamp, which changes whenever a content of the segment is removed or replaced. It verifies inline
// data, and does not load parts. Errors match hawser.ErrNotFound or hawser.ErrCorrupt. If the
// segment held only one keyframe and that was removed, the error matches hawser.ErrCorrupt.
func (v *View) ContentAt(segment uint64, position uint32) (c record.Content, stamp uint64, err error) {
	at := table.Place{Segment: segment, Position: position}
	s, err := readSegment(v.Snap, segment)
	if s.entries == nil {
		s = loneKeyframe(v.State.Level, at, 0)
	}
	if err == nil && s.entry(position) == nil {
		err = hawser.Errorf(hawser.CodeNotFound, "content", "", "position %d of segment %d does not exist", position, segment)
	}
	if err != nil {
		return record.Content{}, 0, err
	}
	c, err = v.content(at)
	return c, s.stamp, err
}

// Repair holds another replica's copy of a keyframe or delta, which is to replace a corrupt local
// copy.
type Repair struct {
	// Version is a version that is rebuilt from the keyframe or delta to be repaired.
	Version hawser.VersionRef
	Segment uint64
	// Stamp is the segment's change counter on the replica from which Content was read.
	Stamp    uint64
	Position uint32
	Content  record.Content
}

// Put returns the key and value to write in order to repair the content. It returns
// hawser.ErrConflict if the segment has changed since the content was read from the other replica.
func (r *Repair) Put(src table.Source) (key, value []byte, err error) {
	if err := checkInline(r.Content); err != nil {
		return nil, nil, corruptBytes("invalid replacement content: " + err.Error())
	}
	return contentKey(nil, r.Segment, r.Position), record.AppendContent(nil, r.Content), r.check(src)
}

// PutPart is like [Repair.Put], but repairs one part of the multi-part content r.Content.
func (r *Repair) PutPart(src table.Source, index uint32, data []byte) (key, value []byte, err error) {
	if index >= r.Content.Parts || len(data) > partSize {
		return nil, nil, table.Invalid("repair", fmt.Sprintf("part %d of %d bytes", index, len(data)))
	}
	value = binary.BigEndian.AppendUint32([]byte{table.StoredFormat}, record.Checksum(data))
	return partKey(nil, r.Content.Upload, index), append(value, data...), r.check(src)
}

func (r *Repair) check(src table.Source) error {
	s, err := readSegment(src, r.Segment)
	if err == nil && s.entries == nil { // a segment with a single keyframe has no record, so check the version's record instead
		var rec *table.VersionRecord
		if rec, err = table.ReadVersion(src, new([]byte), r.Version.Agent, r.Version.Number); rec != nil && rec.Segment == r.Segment {
			s = loneKeyframe(table.Level3, rec.Place(), rec.Stored)
		}
	}
	if err == nil && (s.stamp != r.Stamp || !s.holds(r.Position, r.Content)) {
		err = hawser.Errorf(hawser.CodeConflict, "repair", "", "segment %d has changed", r.Segment)
	}
	return err
}

// holds reports whether c matches what the segment records for the given position: the same upload
// ID if c has parts, and otherwise the same length.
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
