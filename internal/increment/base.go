// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"cmp"
	"context"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// base reads the full archive of a chain.
type base struct {
	*snapshot.Archive
	cursor *snapshot.Cursor
	// read counts the items of the first pass over each part of the archive.
	read snapshot.Tally

	// lenders caches the sections that other agents have needed, and lent is their total weight.
	lenders map[snapshot.Range]*section
	lent    int
	// holders lists all Segment items, sorted by segment. It is nil until [base.holdersOf] is called.
	holders []holder
}

// each calls f with the items in r.
func (b *base) each(ctx context.Context, r snapshot.Range, f func(*snapshot.Located) error) error {
	for found, err := range b.cursor.Items(r) {
		if err = cmp.Or(err, ctx.Err()); err == nil {
			err = f(&found)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// section is the index of one agent's items in the full archive. The zero value describes an agent that
// the full archive lacks.
type section struct {
	entry snapshot.Entry
	// agent is the location of the Agent item.
	agent    snapshot.Location
	segments []storedSegment // sorted by ID
	versions snapshot.Range
	// weight estimates the memory of the index, in units of one location.
	weight int
}

// storedSegment locates a Segment item, and the keyframes and deltas that follow it.
type storedSegment struct {
	snapshot.Segment
	at snapshot.Location
	// contents holds the locations of the Content items, beginning with the position from. The last
	// content, with its parts, ends at the location end.
	from     uint32
	contents []snapshot.Location
	end      snapshot.Location
}

const (
	// segmentWeight is the memory of a storedSegment, in units of one location.
	segmentWeight = 12
	// maxLent is the total weight of the cached sections, which then use 16 MiB.
	maxLent = 1 << 21
)

// index reads the section in r, and passes each item to visit.
func (b *base) index(ctx context.Context, r snapshot.Range, visit func(snapshot.Item)) (*section, error) {
	s := newSection(r)
	return s, b.each(ctx, r, func(found *snapshot.Located) error {
		visit(found.Item)
		return s.addInOrder(found)
	})
}

func newSection(r snapshot.Range) *section {
	return &section{agent: r.From, versions: snapshot.Range{From: r.To, To: r.To}, weight: 4 * segmentWeight}
}

func (s *section) addInOrder(found *snapshot.Located) error {
	if !s.add(found) {
		return corrupt("a %T of the full archive is out of order", found.Item)
	}
	return nil
}

// add adds the next item to the index, and reports whether the item is allowed there.
func (s *section) add(found *snapshot.Located) bool {
	if _, isAgent := found.Item.(*snapshot.Agent); isAgent || found.From == s.agent {
		return isAgent && found.From == s.agent
	}
	if _, isVersion := found.Item.(*snapshot.Version); isVersion || found.From > s.versions.From {
		s.versions.From = min(s.versions.From, found.From)
		return isVersion
	}
	last := &storedSegment{}
	if n := len(s.segments); n > 0 {
		last = &s.segments[n-1]
	}
	switch item := found.Item.(type) {
	case *snapshot.Segment:
		s.segments, s.weight = append(s.segments, storedSegment{Segment: *item, at: found.From}), s.weight+segmentWeight
		return item.ID > last.ID
	case *snapshot.Content:
		if len(last.contents) == 0 {
			last.from = item.Position
		}
		last.contents, last.end, s.weight = append(last.contents, found.From), found.To, s.weight+1
		return item.Segment == last.ID && int(item.Position-last.from) == len(last.contents)-1
	case *snapshot.Part:
		last.end = found.To
		return len(last.contents) > 0
	}
	return false
}

// section reads and counts the section of an agent, and compares it with the agent's entry in the table.
func (b *base) section(ctx context.Context, e snapshot.Entry) (*section, error) {
	var id hawser.AgentID
	var versions uint64
	s, err := b.index(ctx, e.Range(), func(item snapshot.Item) {
		switch item := item.(type) {
		case *snapshot.Agent:
			id = item.ID
		case *snapshot.Version:
			versions++
		}
		b.read.Add(item)
	})
	if err != nil {
		return nil, err
	}
	if id != e.ID || versions != e.Versions {
		return nil, corrupt("read %d versions of %s from the full archive, but its table lists %d versions of %s", versions, id, e.Versions, e.ID)
	}
	s.entry = e
	return s, nil
}

// segment returns the first part of a segment for which isWanted returns true, or nil.
func (s *section) segment(id uint64, isWanted func(*storedSegment) bool) *storedSegment {
	i, _ := slices.BinarySearchFunc(s.segments, id, func(g storedSegment, id uint64) int { return cmp.Compare(g.ID, id) })
	for ; i < len(s.segments) && s.segments[i].ID == id; i++ {
		if isWanted(&s.segments[i]) {
			return &s.segments[i]
		}
	}
	return nil
}

// content returns the range of the keyframe or delta at a position with its parts, and reports whether g
// contains the position.
func (g *storedSegment) content(position uint32) (snapshot.Range, bool) {
	i := int(position) - int(g.from)
	switch {
	case i < 0 || i >= len(g.contents):
		return snapshot.Range{}, false
	case i == len(g.contents)-1:
		return snapshot.Range{From: g.contents[i], To: g.end}, true
	}
	return snapshot.Range{From: g.contents[i], To: g.contents[i+1]}, true
}

// lender returns one index of the segments in r, which may cover several sections.
func (b *base) lender(ctx context.Context, r snapshot.Range) (*section, error) {
	if s := b.lenders[r]; s != nil {
		return s, nil
	}
	parts := []*section{newSection(r)}
	if err := b.each(ctx, r, func(found *snapshot.Located) error {
		if _, isAgent := found.Item.(*snapshot.Agent); isAgent && found.From > r.From {
			parts = append(parts, newSection(snapshot.Range{From: found.From, To: r.To}))
		}
		return parts[len(parts)-1].addInOrder(found)
	}); err != nil {
		return nil, err
	}
	s := parts[0]
	for _, part := range parts[1:] {
		s.segments = append(s.segments, part.segments...)
		s.weight += part.weight
	}
	slices.SortStableFunc(s.segments, func(a, b storedSegment) int { return cmp.Compare(a.ID, b.ID) })
	if b.lent += s.weight; b.lenders == nil || b.lent > maxLent {
		b.lenders, b.lent = map[snapshot.Range]*section{}, s.weight
	}
	b.lenders[r] = s
	return s, nil
}

// holder is a section that contains a part of a segment.
type holder struct {
	segment uint64
	section snapshot.Range
}

// holdersOf returns the sections that contain a part of a segment. The first call reads all sections.
func (b *base) holdersOf(ctx context.Context, segment uint64) (sections []snapshot.Range, err error) {
	if b.holders == nil {
		b.holders = []holder{}
		for e, err := range b.Agents("", "") {
			if err == nil {
				_, err = b.index(ctx, e.Range(), func(item snapshot.Item) {
					if g, ok := item.(*snapshot.Segment); ok {
						b.holders = append(b.holders, holder{g.ID, e.Range()})
					}
				})
			}
			if err != nil {
				return nil, err
			}
		}
		slices.SortStableFunc(b.holders, func(a, b holder) int { return cmp.Compare(a.segment, b.segment) })
	}
	i, _ := slices.BinarySearchFunc(b.holders, segment, func(h holder, id uint64) int { return cmp.Compare(h.segment, id) })
	for ; i < len(b.holders) && b.holders[i].segment == segment; i++ {
		sections = append(sections, b.holders[i].section)
	}
	return sections, nil
}
