// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"cmp"
	"slices"
	"sort"
)

// segmentRange locates consecutive contents of a segment within one section.
type segmentRange struct {
	segment, parent uint64
	parentPosition  uint32
	first           uint32 // position of the segment's first keyframe or delta
	from, to        uint32 // this range covers the segment's positions [from, to)
	shared          bool
	section         span // set when the section ends
}

// dependencyTracker determines which other sections an agent depends on. It remembers only the
// shared segments of earlier sections, because other agents never need the rest.
type dependencyTracker struct {
	known  map[uint64][]segmentRange // maps a segment ID to its ranges, in file order
	own    []segmentRange            // segments of the current section, sorted by ID
	lone   []uint64                  // like own, for the unshared segments that have only a keyframe at position 0
	wanted map[uint64]uint32         // maps a segment ID to the highest position that the agent needs from other sections
}

func newDependencyTracker() *dependencyTracker {
	return &dependencyTracker{known: map[uint64][]segmentRange{}, wanted: map[uint64]uint32{}}
}

// segment records the start of segment g.
func (s *dependencyTracker) segment(g *Segment) {
	if last := len(s.own) - 1; last >= 0 && s.own[last] == (segmentRange{segment: s.own[last].segment, to: 1}) {
		s.lone = append(s.lone, s.own[last].segment)
		s.own = s.own[:last]
	}
	s.own = append(s.own, segmentRange{
		segment: g.ID, parent: g.Parent, parentPosition: g.ParentPosition, first: g.First, shared: g.Shared,
	})
	if g.Parent != 0 {
		s.refer(g.Parent, g.ParentPosition)
	}
}

// content records a content of the current segment.
func (s *dependencyTracker) content(c *Content) {
	last := &s.own[len(s.own)-1]
	if last.to == 0 && c.Position > last.first {
		s.want(c.Segment, c.Position-1) // the segment's earlier contents are in the section of an earlier agent
	}
	if last.to == 0 {
		last.from = c.Position
	}
	last.to = c.Position + 1
}

// refer records that the current agent depends on the keyframe or delta at the given position of a
// segment.
func (s *dependencyTracker) refer(segment uint64, position uint32) {
	if _, isLone := slices.BinarySearch(s.lone, segment); isLone && position == 0 {
		return
	}
	i := sort.Search(len(s.own), func(i int) bool { return s.own[i].segment >= segment })
	if i < len(s.own) && s.own[i].segment == segment && position >= s.own[i].from && position < s.own[i].to {
		return
	}
	s.want(segment, position)
}

func (s *dependencyTracker) want(segment uint64, position uint32) {
	s.wanted[segment] = max(s.wanted[segment], position)
}

// end finishes the current section and returns the sections it depends on, in file order.
func (s *dependencyTracker) end(section span) ([]span, error) {
	var needs []span
	for segment, position := range s.wanted {
		var err error
		if needs, err = s.resolve(needs, segment, position); err != nil {
			return nil, err
		}
	}
	for _, h := range s.own {
		if h.shared {
			h.section = section
			s.known[h.segment] = append(s.known[h.segment], h)
		}
	}
	s.own, s.lone = s.own[:0], s.lone[:0]
	clear(s.wanted)
	slices.SortFunc(needs, func(a, b span) int { return cmp.Compare(a.offset, b.offset) })
	return joinSpans(slices.Compact(needs), maxNeeds), nil
}

// joinSpans returns at most limit spans that cover the given ones, which must be sorted and disjoint.
// It closes the smallest gaps.
func joinSpans(spans []span, limit int) []span {
	if len(spans) <= limit {
		return spans
	}
	starts := make([]int, len(spans)-1) // the indexes at which a joined span may start, other than 0
	for i := range starts {
		starts[i] = i + 1
	}
	gapBefore := func(i int) int64 { return spans[i].offset - spans[i-1].end() }
	slices.SortStableFunc(starts, func(a, b int) int { return cmp.Compare(gapBefore(b), gapBefore(a)) })
	starts = append(starts[:limit-1], 0, len(spans))
	slices.Sort(starts)
	joined := make([]span, limit)
	for i := range joined {
		first, last := spans[starts[i]], spans[starts[i+1]-1]
		joined[i] = span{first.offset, last.end() - first.offset}
	}
	return joined
}

// resolve appends to needs the file ranges that hold the keyframe or delta at the given segment and
// position, and the deltas and the keyframe that it is based on.
func (s *dependencyTracker) resolve(needs []span, segment uint64, position uint32) ([]span, error) {
	for segment != 0 {
		holders := s.known[segment]
		next := position + 1
		if len(holders) > 0 {
			next = holders[0].first
		}
		for _, h := range holders {
			if h.from <= position {
				needs = append(needs, h.section)
				next = max(next, h.to)
			}
		}
		if len(holders) == 0 || next <= position {
			return nil, corruptItem("content %d of segment %d is referenced, but no earlier agent contains it", position, segment)
		}
		segment, position = holders[0].parent, holders[0].parentPosition
	}
	return needs, nil
}
