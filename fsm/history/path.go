// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Path lists the keyframe and deltas from which a version is rebuilt.
type Path struct {
	// Places locates a keyframe and the deltas to apply to it, oldest first. [View.ReadContents]
	// reads them.
	Places []table.Place
	// Chain summarizes the delta chain, for the limits on its length and size. It may not reflect a
	// keyframe that was inserted later.
	Chain record.Chain
	// HasEffects indicates that the agent has a journal, which may contain effects.
	HasEffects bool
}

// Path returns a version and the locations of the keyframe and deltas that rebuild it, without
// reading them. Number 0 means the head. Errors are those of Version, and hawser.ErrCorrupt for a
// version that was marked bad.
func (v *View) Path(id hawser.AgentID, number uint64) (hawser.Version, Path, error) {
	a, err := v.agent(id)
	if err != nil {
		return hawser.Version{}, Path{}, err
	}
	return v.pathOf(id, a, number)
}

// DeletedPath is like [View.Path] for a version that [Undelete] would restore.
func (v *View) DeletedPath(id hawser.AgentID, number uint64) (hawser.Version, Path, error) {
	g, err := Of(v.Tx()).trash(id)
	if err != nil {
		return hawser.Version{}, Path{}, err
	}
	if g == nil {
		return hawser.Version{}, Path{}, table.NotFound("agent", id, "no deleted agent with this name can be recovered")
	}
	return v.pathOf(id, g.joined(), number)
}

// pathOf is like Path for an agent whose record was already read.
func (v *View) pathOf(id hawser.AgentID, a table.AgentRecord, number uint64) (hawser.Version, Path, error) {
	rec, err := v.versionOf(id, a, number)
	if err != nil {
		return hawser.Version{}, Path{}, err
	}
	if rec.State != hawser.VersionLive {
		return hawser.Version{}, Path{}, badVersion(id, rec)
	}
	chain, s, err := v.deltaChain(rec)
	if err != nil {
		return hawser.Version{}, Path{}, err
	}
	path := Path{Places: chain, Chain: s.chain(rec.Position), HasEffects: a.Journal != 0}
	return rec.Version(id), path, nil
}

// segment returns the record of the segment that contains location at, which must exist. A segment
// with a single keyframe has no stored record, so segment builds one, using stored as the
// keyframe's length. Pass 0 if the length is not needed.
func (v *View) segment(at table.Place, stored uint64) (segmentRecord, error) {
	rec, err := readSegment(v.Snap, at.Segment)
	if rec.entries == nil {
		rec = loneKeyframe(v.State.Level, at, stored)
	}
	if err == nil && rec.entry(at.Position) == nil {
		err = damagedPlace(at)
	}
	return rec, err
}

func checkInline(content record.Content) error {
	if content.Parts == 0 && record.Checksum(content.Data) != content.CRC32C {
		return errors.New("checksum does not match")
	}
	return nil
}

// Load returns c with its parts joined in Data and verified against the checksum. Errors match
// hawser.ErrCorrupt, also for a missing part.
func (v *View) Load(c record.Content) (record.Content, error) {
	if c.Parts == 0 {
		return c, nil
	}
	c.Data = make([]byte, 0, min(uint64(c.Parts), maxParts)*partSize)
	for index := range c.Parts {
		part, err := v.loadPart(c.Upload, index)
		if err != nil {
			return record.Content{}, err
		}
		c.Data = append(c.Data, part...)
	}
	if record.Checksum(c.Data) != c.CRC32C {
		return record.Content{}, uploadError(hawser.CodeCorrupt, c.Upload, "the combined parts do not match their checksum")
	}
	return c, nil
}

// Materialise rebuilds a version and verifies its SHA-256. Number 0 means the head. It holds two
// states in memory at a time. Errors are those of Path, and hawser.ErrCorrupt for a version that
// cannot be rebuilt.
func (v *View) Materialise(id hawser.AgentID, number uint64) (hawser.Version, []byte, error) {
	return v.MaterialiseWithin(id, number, hawser.MaxStateSize)
}

// MaterialiseWithin is like [View.Materialise], but allocates no state of more than limit bytes. The error
// matches hawser.ErrTooLarge if the delta chain contains such a state, however small the version is.
func (v *View) MaterialiseWithin(id hawser.AgentID, number uint64, limit int64) (hawser.Version, []byte, error) {
	rec, err := v.version(id, number)
	if err != nil {
		return hawser.Version{}, nil, err
	}
	if rec.State != hawser.VersionLive {
		return hawser.Version{}, nil, badVersion(id, rec)
	}
	b := &rebuilder{v: v, limit: limit}
	if _, err = b.verify(rec, true); errors.Is(err, hawser.ErrCorrupt) {
		err = corruptVersion(id, rec, err)
	}
	if err != nil {
		return hawser.Version{}, nil, err
	}
	return rec.Version(id), b.state, nil
}

// SegmentInfo describes a segment.
type SegmentInfo struct {
	Segment uint64
	// Stamp changes whenever a keyframe or delta of the segment is removed or replaced.
	Stamp uint64
	// Shared is set if an agent was forked from a version in the segment.
	Shared bool
	// Parent and ParentPosition are the segment and position on which this segment's first delta is
	// based. They are 0 if the segment begins with a keyframe.
	Parent         uint64
	ParentPosition uint32
	// First and Tip are the positions of the segment's first and last keyframe or delta.
	First, Tip uint32
	Entries    []SegmentEntry
}

// SegmentEntry describes one keyframe or delta of a segment.
type SegmentEntry struct {
	// Refs counts the versions that refer to this keyframe or delta, and the segments whose first
	// delta is based on it.
	Refs uint64
	// Bytes is the stored size of the keyframe or delta.
	Bytes uint64
}

// Segment describes a segment, and reports whether the segment has a stored record. A segment that
// holds only one keyframe may have none.
func (v *View) Segment(segment uint64) (SegmentInfo, bool, error) {
	rec, err := readSegment(v.Snap, segment)
	if err != nil || rec.entries == nil {
		return SegmentInfo{}, false, err
	}
	info := SegmentInfo{
		Segment: segment, Stamp: rec.stamp, Shared: rec.shared, Parent: rec.parent.Segment, ParentPosition: rec.parent.Position,
		First: rec.first, Tip: rec.tip(), Entries: make([]SegmentEntry, len(rec.entries)),
	}
	for i, e := range rec.entries {
		info.Entries[i] = SegmentEntry{Refs: e.refs, Bytes: e.bytes}
	}
	return info, true, nil
}
