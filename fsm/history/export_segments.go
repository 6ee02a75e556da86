// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

// needed describes the part of a segment that an agent's versions need: the contents up to position
// last.
type needed struct {
	last   uint32
	first  uint32 // first position of the segment
	parent table.Place
	shared bool
}

// segments yields the contents that an agent needs and that have not been yielded yet. Segments are
// yielded in ascending order, so parents precede their children.
func (x *exporter) segments(ctx context.Context, id hawser.AgentID, a table.AgentRecord) error {
	needs, err := x.needs(ctx, id, a)
	if err != nil {
		return err
	}
	for _, number := range slices.Sorted(maps.Keys(needs)) {
		if err := x.segment(number, needs[number]); err != nil {
			return err
		}
	}
	return nil
}

// needs returns the segments that an agent's versions need.
func (x *exporter) needs(ctx context.Context, id hawser.AgentID, a table.AgentRecord) (map[uint64]*needed, error) {
	needs := map[uint64]*needed{}
	var fresh []uint64
	need := func(at table.Place) {
		n := needs[at.Segment]
		if n == nil {
			if next, ok := x.shared[at.Segment]; ok && at.Position < next {
				return
			}
			n = &needed{}
			needs[at.Segment] = n
			fresh = append(fresh, at.Segment)
		}
		n.last = max(n.last, at.Position)
	}
	versions := uint64(0)
	s := scan{v: x.v}
	if err := s.newestFirst(id, a.Floor+1, a.Head, func(v candidate) bool {
		versions++
		need(v.at)
		return ctx.Err() == nil
	}); err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if versions != a.Versions {
		return nil, table.DamagedKey("agent", id, 0)
	}
	for len(fresh) > 0 && ctx.Err() == nil { // oldest first, so that the iterator moves forward
		number := fresh[len(fresh)-1]
		fresh = fresh[:len(fresh)-1]
		n := needs[number]
		if err := x.read(number, n); err != nil {
			return nil, err
		}
		if n.parent.Segment != 0 {
			need(n.parent)
		}
	}
	return needs, nil
}

// read fills in n from the segment's record.
func (x *exporter) read(number uint64, n *needed) error {
	key, at := segmentKey(nil, number), table.Place{Segment: number, Position: n.last}
	var rec segmentRecord
	if !x.records.Seek(key) || !bytes.Equal(x.records.Key(), key) {
		rec = lone(x.v.State.Level, at, 0)
	} else if table.Decode(x.records.Value(), &rec) != nil {
		return damagedPlace(at)
	}
	if rec.entry(n.last) == nil {
		return damagedPlace(at)
	}
	n.first, n.parent, n.shared = rec.first, rec.parent, rec.shared
	return nil
}

// segment yields the needed contents of a segment, except those already yielded with another agent.
func (x *exporter) segment(number uint64, n *needed) error {
	from := n.first
	if n.shared {
		from = max(from, x.shared[number])
		x.shared[number] = n.last + 1
	}
	if err := x.emit(&snapshot.Segment{
		ID: number, Parent: n.parent.Segment, ParentPosition: n.parent.Position, First: n.first, Shared: n.shared,
	}); err != nil {
		return err
	}
	key := contentKey(nil, number, from)
	for more := x.contents.Seek(key); from <= n.last; more = x.contents.Next() {
		at := table.Place{Segment: number, Position: from}
		if key = contentKey(key[:0], number, from); !more || !bytes.Equal(x.contents.Key(), key) {
			return damagedPlace(at)
		}
		if err := x.content(at, x.contents.Value()); err != nil {
			return err
		}
		from++
	}
	return nil
}

// content yields a stored content, and its parts.
func (x *exporter) content(at table.Place, value []byte) error {
	content, err := record.ParseContent(value)
	if err == nil {
		err = checkInline(content)
	}
	if err != nil {
		return &hawser.Error{Code: hawser.CodeCorrupt, Op: "content", Msg: fmt.Sprintf("position %d of segment %d", at.Position, at.Segment), Err: err}
	}
	upload := content.Upload
	content.Upload = [16]byte{}
	if err := x.emit(&snapshot.Content{Segment: at.Segment, Position: at.Position, Content: content}); err != nil {
		return err
	}
	for index := range content.Parts {
		data, err := x.v.Part(upload, index)
		if err != nil {
			return fmt.Errorf("position %d of segment %d: %w", at.Position, at.Segment, err)
		}
		if err := x.emit(&snapshot.Part{Index: index, Data: data}); err != nil {
			return err
		}
	}
	return nil
}
