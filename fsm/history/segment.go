// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// segmentRecord is the stored form of a segment: contents at consecutive positions, each a delta to
// the previous one. The first content is a keyframe or, if the segment has a parent, a delta to the
// parent.
type segmentRecord struct {
	// shared is set permanently when an agent is forked from a version in the segment.
	shared bool
	// parent locates the keyframe or delta, in another segment, whose state is the base of this
	// segment's first delta.
	parent table.Place
	// base summarizes the delta chain that leads up to the location in the field parent, as it was
	// when this segment was created. A [Replace] may have shortened that chain since.
	base record.Chain
	// first is the position of the segment's first keyframe or delta.
	first uint32
	// stamp counts how often a keyframe or delta of the segment was removed or replaced. The
	// machine rejects a command that was prepared when the stamp had an older value.
	stamp uint64
	// entries describes the segment's keyframes and deltas, in order. Except during an import, it
	// is not empty, and a version or another segment refers to its last entry.
	entries []segmentEntry
}

// segmentEntry describes one stored content of a segment: a keyframe or a delta.
type segmentEntry struct {
	// refs counts the versions that refer to this keyframe or delta, and the segments whose first
	// delta is based on it.
	refs uint64
	// bytes is the stored length of the keyframe or delta.
	bytes uint64
	// upload is the ID of the upload whose parts hold the keyframe or delta. It is nil if the data
	// is stored inline.
	upload *[16]byte
}

const (
	segmentShared = 1 << iota
	segmentChild
	segmentLoose
	segmentFlags = segmentShared | segmentChild | segmentLoose
)

// Fields implements [table.Record].
func (s *segmentRecord) Fields(f *table.Fields) {
	f.Format()
	flags := s.flags()
	if f.Byte(&flags); f.Decoding() {
		s.shared = flags&segmentShared != 0
		f.Check(flags&^segmentFlags == 0)
	}
	if flags&segmentChild != 0 {
		deltas := uint32(s.base.Deltas)
		f.Uint(&s.parent.Segment)
		f.Uint32(&s.parent.Position)
		f.Int63(&s.base.Keyframe)
		f.Uint32(&deltas)
		f.Int63(&s.base.DeltaBytes)
		s.base.Deltas = int(deltas)
		f.Check(s.parent.Segment != 0)
	}
	f.Uint32(&s.first)
	f.Uint(&s.stamp)
	hasOneEntry := len(f.Buffer()) > 0 && f.Buffer()[0] == 1 // an import stores such a record for every small state
	if f.Decoding() && !hasOneEntry {
		s.entries = make([]segmentEntry, 0, record.MaxChain) // leave capacity for later entries
	}
	for i := range table.Items(f, 2, &s.entries) {
		s.entries[i].fields(f)
	}
	n := len(s.entries)
	f.Check(n > 0 && (s.entries[n-1].refs == 0) == (flags&segmentLoose != 0) && uint64(s.first)+uint64(n)-1 <= math.MaxUint32)
}

// flags returns the segment's flags, which determine the fields that are encoded.
func (s *segmentRecord) flags() (flags byte) {
	if s.shared {
		flags |= segmentShared
	}
	if s.parent.Segment != 0 {
		flags |= segmentChild
	}
	if n := len(s.entries); n > 0 && s.entries[n-1].refs == 0 {
		flags |= segmentLoose
	}
	return flags
}

// fields encodes or decodes a segmentEntry. The content's length is stored shifted left by one bit,
// and the lowest bit indicates whether an upload ID follows.
func (e *segmentEntry) fields(f *table.Fields) {
	bytes := e.bytes << 1
	if e.upload != nil {
		bytes |= 1
	}
	e.refs, bytes = f.Number(e.refs), f.Number(bytes)
	if e.bytes = bytes >> 1; bytes&1 != 0 && e.upload == nil {
		e.upload = new([16]byte)
	}
	if e.upload != nil {
		f.Raw(e.upload[:])
	}
}

// tip returns the position of the segment's last keyframe or delta.
func (s *segmentRecord) tip() uint32 { return s.first + uint32(len(s.entries)-1) }

// entry returns the description of the keyframe or delta at the given position, or nil if the
// segment has no such position.
func (s *segmentRecord) entry(position uint32) *segmentEntry {
	if position < s.first || uint64(position-s.first) >= uint64(len(s.entries)) {
		return nil
	}
	return &s.entries[position-s.first]
}

// chain returns the length and size of the delta chain up to a position of s. A save uses the
// result to decide whether a new keyframe is needed.
func (s *segmentRecord) chain(position uint32) record.Chain {
	chain := s.base
	for i, e := range s.entries[:position-s.first+1] {
		if i == 0 && s.parent.Segment == 0 {
			chain.Keyframe = int64(e.bytes)
			continue
		}
		chain.Deltas++
		chain.DeltaBytes += int64(e.bytes)
	}
	return chain
}

// segment is a segment's row during a batch. A segment that does not exist has no entries.
type segment struct {
	table.Row
	segmentRecord
	number uint64
	one    [1]segmentEntry
}

var segments = table.Family[uint64, *segment]{
	Prefix: table.PrefixSegment, What: "segment", New: func(number uint64) *segment { return &segment{number: number} }, Cached: true,
}

// AppendKey implements [table.Keyed].
func (s *segment) AppendKey(dst []byte) []byte { return segmentKey(dst, s.number) }

// Exists implements [table.Keyed].
func (s *segment) Exists() bool { return len(s.entries) > 0 }

// segment returns a segment, including pending changes, or nil if it has no record.
func (c Histories) segment(number uint64) (*segment, error) {
	s, err := segments.Get(c.Tx, number)
	if err != nil || !s.Exists() || s.Implied {
		return nil, err
	}
	return s, nil
}

// loneKeyframe returns the implied record of a segment that holds only one keyframe, of the given
// size. Such a segment has no stored record, and only the version that stored the keyframe refers
// to it. The result is empty if the feature level or the position rules out such a segment.
func loneKeyframe(level uint32, at table.Place, bytes uint64) segmentRecord {
	if level < table.Level3 || at.Position != 0 {
		return segmentRecord{}
	}
	return segmentRecord{entries: []segmentEntry{{refs: 1, bytes: bytes}}}
}

// readSegment returns the record of a segment. If the segment has no record, the result has no
// entries.
func readSegment(src table.Source, number uint64) (rec segmentRecord, err error) {
	value, ok, err := src.Get(segmentKey(nil, number))
	if err == nil && ok && table.Decode(value, &rec) != nil {
		err = table.Damaged(fmt.Sprintf("segment %d", number), table.ErrMalformed)
	}
	return rec, err
}

// place returns the segment that contains location at. The location must exist, and the segment
// must have a stored record, which a segment with a single keyframe lacks.
func (c Histories) place(at table.Place) (*segment, error) {
	s, err := segments.Get(c.Tx, at.Segment)
	if err == nil && s.entry(at.Position) == nil {
		err = damagedPlace(at)
	}
	return s, err
}

// placeOf returns the segment that stores the keyframe or delta of an existing version.
func (c Histories) placeOf(rec *table.VersionRecord) (*segment, error) {
	s, err := segments.Get(c.Tx, rec.Segment)
	if err != nil {
		return nil, err
	}
	if !s.Exists() {
		s.segmentRecord = loneKeyframe(c.State.Level, rec.Place(), rec.Stored)
		s.Imply()
	}
	if s.entry(rec.Position) == nil {
		return nil, damagedPlace(rec.Place())
	}
	return s, nil
}

func damagedPlace(at table.Place) error {
	return table.Damaged(fmt.Sprintf("position %d of segment %d", at.Position, at.Segment), table.ErrMalformed)
}

// newSegment creates a segment, stores its first keyframe or delta with a reference count of one,
// and returns the location of that data.
func (c Histories) newSegment(parent table.Place, base record.Chain, content Stored) table.Place {
	c.State.Segments++
	s := &segment{parent: parent, base: base, number: c.State.Segments}
	s.Changed, s.Implied = true, c.State.Level >= table.Level3 && parent.Segment == 0 && content.upload == nil
	s.one[0] = content.entry()
	s.entries = s.one[:]
	segments.Add(c.Tx, s.number, s)
	at := table.Place{Segment: s.number}
	c.putContent(at, content)
	return at
}

// extend appends a keyframe or delta to segment s with a reference count of one, and returns its
// location.
func (c Histories) extend(s *segment, content Stored) table.Place {
	s.entries = append(s.entries, content.entry())
	s.Changed, s.Implied = true, false
	at := table.Place{Segment: s.number, Position: s.tip()}
	c.putContent(at, content)
	return at
}

func (c Histories) putContent(at table.Place, content Stored) {
	c.Key = contentKey(c.Key[:0], at.Segment, at.Position)
	if content.upload != nil {
		c.Value = record.AppendContent(c.Value[:0], content.Content)
		c.Set(c.Key, c.Value)
		c.takeUpload(content.upload)
		return
	}
	c.Value = record.AppendHeader(c.Value[:0], content.Content)
	c.Set(c.Key, c.Value, content.Data)
}

// dropContent deletes the stored keyframe or delta at the given location, including its parts.
func (c Histories) dropContent(at table.Place, e *segmentEntry) {
	c.Key = contentKey(c.Key[:0], at.Segment, at.Position)
	c.Delete(c.Key)
	if e.upload != nil {
		c.dropParts(*e.upload)
	}
}

// refer adds a reference to the keyframe or delta at the given position.
func (s *segment) refer(position uint32) {
	s.entry(position).refs++
	s.Changed, s.Implied = true, false
}

// Release drops a version's reference to its keyframe or delta.
func (c Histories) Release(rec *table.VersionRecord) error {
	if _, err := c.placeOf(rec); err != nil {
		return err
	}
	return c.release(rec.Place())
}

// release drops one reference to the keyframe or delta at the given location. It then removes
// unreferenced entries from the end of the segment. If the segment becomes empty, release removes
// it too, along with its reference to its parent segment.
func (c Histories) release(at table.Place) error {
	for at.Segment != 0 {
		s, err := c.place(at)
		if err != nil {
			return err
		}
		e := s.entry(at.Position)
		if e.refs == 0 {
			return damagedPlace(at)
		}
		e.refs--
		s.Changed = true
		for len(s.entries) > 0 && s.entries[len(s.entries)-1].refs == 0 {
			tip := s.tip()
			gone := table.Place{Segment: s.number, Position: tip}
			c.dropContent(gone, s.entry(tip))
			if err := c.unmarkErased(gone); err != nil {
				return err
			}
			s.entries = s.entries[:len(s.entries)-1]
			s.stamp++
		}
		if len(s.entries) > 0 {
			return nil
		}
		at = s.parent
	}
	return nil
}

func segmentKey(dst []byte, segment uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, table.PrefixSegment), segment)
}

func contentKey(dst []byte, segment uint64, position uint32) []byte {
	return binary.BigEndian.AppendUint32(segmentKey(dst, segment), position)
}
