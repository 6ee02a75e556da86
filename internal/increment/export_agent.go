// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// agents writes the selected agents. It reads the sections of the full archive in order, including those of
// agents that no longer exist, so that their items are counted.
func (x *exporter) agents(ctx context.Context) error {
	return merge(ctx, &x.store, Key{kindAgent}, Key{kindAgent + 1}, func(yield func(Key, *section) error) error {
		return x.eachEntry(kindAgent, func(key Key, e *snapshot.Entry) error {
			old, err := x.base.section(ctx, *e)
			if err != nil {
				return inAgent(e.ID, err)
			}
			return yield(key, old)
		})
	}, func(old *section, value []byte) error {
		if old == nil {
			old = &section{}
		}
		a, err := x.agentItem(&old.entry, value)
		if err != nil || !x.selection.contains(a.item.ID) || x.isPurged(a.item.ID) {
			return err
		}
		return inAgent(a.item.ID, x.agent(ctx, a, old))
	})
}

func inAgent(id hawser.AgentID, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("agent %q: %w", id, err)
}

// agentItem returns the Agent item in value, or that of the entry old if value is nil.
func (x *exporter) agentItem(old *snapshot.Entry, value []byte) (mergedItem[*snapshot.Agent], error) {
	if value != nil {
		return itemOf[*snapshot.Agent](nil, value)
	}
	found, err := x.base.cursor.Item(old.Range().From)
	if err != nil {
		return mergedItem[*snapshot.Agent]{}, err
	}
	return itemOf[*snapshot.Agent](&found, nil)
}

// agent writes an agent to the archive. It then writes the keyframes and deltas that the agent
// needs, except those already written for another agent, and then the agent's versions. old is the
// agent's section of the full archive.
func (x *exporter) agent(ctx context.Context, agent mergedItem[*snapshot.Agent], old *section) error {
	a := agent.item
	if err := agent.writeTo(x.w); err != nil || a.Live == 0 {
		return err
	}
	eachVersion := func(f func(mergedItem[*snapshot.Version]) error) error {
		keyOf := func(v *snapshot.Version) Key { return VersionKey(a.ID, v.Number) }
		return eachMerged(ctx, x, old.versions, keyOf, VersionKey(a.ID, a.Floor+1), append(VersionKey(a.ID, a.Head), 0), f)
	}
	needs := map[uint64]*segmentNeed{}
	if err := eachVersion(func(v mergedItem[*snapshot.Version]) error {
		return x.need(ctx, old, needs, v.item.Segment, v.item.Position)
	}); err != nil {
		return err
	}
	for _, segment := range slices.Sorted(maps.Keys(needs)) {
		if err := x.segment(ctx, old, needs[segment]); err != nil {
			return err
		}
	}
	return eachVersion(func(v mergedItem[*snapshot.Version]) error { return v.writeTo(x.w) })
}

// segmentNeed is a segment that an agent needs. The field last is the position of the last keyframe
// or delta that the agent needs from it. The field old is the location of the Segment item in the
// full archive, or 0 if the item comes from an increment.
type segmentNeed struct {
	snapshot.Segment
	last uint32
	old  snapshot.Location
}

// need adds to needs the keyframe or delta at the given position, and all those that it is based
// on. It skips any that are already written to the archive.
func (x *exporter) need(ctx context.Context, own *section, needs map[uint64]*segmentNeed, segment uint64, position uint32) error {
	for segment != 0 {
		if n := needs[segment]; n != nil {
			n.last = max(n.last, position)
			return nil
		}
		if position < x.next[segment] {
			return nil
		}
		n, err := x.findSegment(ctx, own, segment)
		if err != nil {
			return err
		}
		if n == nil || n.ID != segment {
			return corrupt("segment %d is in no file of the chain", segment)
		}
		n.last, needs[segment] = position, n
		segment, position = n.Parent, n.ParentPosition
	}
	return nil
}

// findSegment returns a segment of the current state, or nil.
func (x *exporter) findSegment(ctx context.Context, own *section, segment uint64) (*segmentNeed, error) {
	value, isChanged, err := x.store.db.Get(SegmentKey(segment))
	if err != nil {
		return nil, err
	}
	if isChanged {
		g, err := parseItem[*snapshot.Segment](value)
		if err != nil {
			return nil, err
		}
		return &segmentNeed{Segment: *g}, nil
	}
	g, err := x.findStored(ctx, own, segment, func(*storedSegment) bool { return true })
	if g == nil {
		return nil, err
	}
	return &segmentNeed{Segment: g.Segment, old: g.at}, nil
}

// findStored returns a part of a segment in the full archive for which isWanted returns true, or nil. It
// searches the agent's own section, and then the sections that the agent shared contents with. These
// contain all that the agent needs, because an agent never relies on an earlier record of another agent.
// The file format does not require that, so findStored searches all sections before it gives up.
func (x *exporter) findStored(ctx context.Context, own *section, segment uint64, isWanted func(*storedSegment) bool) (*storedSegment, error) {
	if g := own.segment(segment, isWanted); g != nil {
		return g, nil
	}
	search := func(sections []snapshot.Range) (*storedSegment, error) {
		for _, r := range sections {
			s, err := x.base.lender(ctx, r)
			if err != nil {
				return nil, err
			}
			if g := s.segment(segment, isWanted); g != nil {
				return g, nil
			}
		}
		return nil, nil
	}
	var sections []snapshot.Range
	for _, e := range own.entry.Lenders() {
		sections = append(sections, e.Range())
	}
	g, err := search(sections)
	if g != nil || err != nil || !x.selection.isAll() { // a selection lacks the records with which increments replace the contents of other agents
		return g, err
	}
	if sections, err = x.base.holdersOf(ctx, segment); err != nil {
		return nil, err
	}
	return search(sections)
}

// segment writes a Segment item, and the keyframes and deltas that are needed and not written yet.
func (x *exporter) segment(ctx context.Context, own *section, n *segmentNeed) error {
	from := max(n.First, x.next[n.ID])
	if n.Shared {
		x.next[n.ID] = n.last + 1
	}
	item := mergedItem[*snapshot.Segment]{item: &n.Segment}
	if n.old != 0 {
		found, err := x.base.cursor.Item(n.old)
		if err != nil {
			return err
		}
		item.old = &found
	}
	if err := item.writeTo(x.w); err != nil {
		return err
	}
	for position := from; position <= n.last; position++ {
		if err := x.content(ctx, own, n.ID, position); err != nil {
			return fmt.Errorf("content %d of segment %d: %w", position, n.ID, err)
		}
	}
	return nil
}

// content writes a keyframe or delta, and its parts. An increment that contains a content also contains
// all of its parts.
func (x *exporter) content(ctx context.Context, own *section, segment uint64, position uint32) error {
	content, isChanged, err := copyChanged[*snapshot.Content](x, ContentKey(segment, position))
	if err != nil {
		return err
	}
	if isChanged {
		for index := uint32(0); isChanged && err == nil && index < content.Parts; index++ {
			_, isChanged, err = copyChanged[*snapshot.Part](x, PartKey(segment, position, index))
		}
		if err == nil && !isChanged {
			return corrupt("one of its parts is in no file of the chain")
		}
		return cmp.Or(err, ctx.Err())
	}
	var old snapshot.Range
	g, err := x.findStored(ctx, own, segment, func(g *storedSegment) (ok bool) {
		old, ok = g.content(position)
		return ok
	})
	if g == nil {
		return cmp.Or(err, corrupt("it is in no file of the chain"))
	}
	return x.copyOld(ctx, old)
}

// copyChanged writes and returns the item that an increment has stored under key, and reports whether
// there is one.
func copyChanged[T snapshot.Item](x *exporter, key Key) (item T, ok bool, err error) {
	value, ok, err := x.store.db.Get(key)
	if err != nil || !ok {
		return item, false, err
	}
	if item, err = parseItem[T](value); err != nil {
		return item, false, err
	}
	return item, true, x.w.Append(item)
}
