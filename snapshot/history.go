// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sort"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// History provides access to one agent's versions in an archive. It holds an index of the contents
// that the versions need. It is not safe for concurrent use.
type History struct {
	archive *Archive
	entry   Entry
	agent   *Agent // nil if the Agent item is damaged
	runs    []run  // sorted by segment, then position

	segments, own uint64 // number of segments and contents in the agent's own section

	versions itemPos // file position of the agent's first Version item, or 0
	damage   error   // first corruption found, or nil
	state    cachedState
	cache    *cache
}

// run holds the file positions of consecutive contents of one segment, all within one agent's
// section of the archive.
type run struct {
	segment, parent uint64
	parentPosition  uint32
	first           uint32 // position of the segment's first keyframe or delta
	from            uint32 // position of the first element of contents
	end             int64  // end offset of the section
	contents        []itemPos
}

const (
	// maxContents limits the number of contents in an agent's in-memory index, which bounds the
	// index to 256 MiB. The limit applies separately to the agent's own section and to all other
	// sections that the agent needs. Each segment counts as segmentWeight contents.
	maxContents    = 1 << 25
	segmentWeight  = 8
	tooManyInIndex = "more than %d contents (each segment counts as %d)"
)

// History reads the agent's section and the sections that it shares contents with. If a section is
// damaged, History returns the readable part together with an error that matches hawser.ErrCorrupt.
// With any other error the history is nil.
func (a *Archive) History(e Entry) (*History, error) {
	var first error
	h, err := a.history(e, newCache(), func(_ int64, err error) {
		if first == nil {
			first = err
		}
	})
	switch {
	case err != nil:
		return nil, fmt.Errorf("agent %q: %w", e.ID.String(), err)
	case first != nil:
		h.damage = fmt.Errorf("agent %q: %w", e.ID.String(), first)
		return h, h.damage
	}
	return h, nil
}

// history is like History, but skips over corruption where it can. It calls damaged with the frame
// offset of each corruption, except in sections that are already cached. It returns an error only
// if the underlying reader fails.
func (a *Archive) history(e Entry, c *cache, damaged func(offset int64, err error)) (*History, error) {
	h := &History{archive: a, entry: e, cache: c}
	total := 0
	for _, s := range e.needs {
		runs, cached := c.sections[s.offset]
		if !cached {
			var err error
			if runs, err = h.index(s, false, damaged); err != nil {
				return h, err
			}
			c.addSection(s.offset, runs)
		}
		h.runs = append(h.runs, runs...)
		if total += contentsIn(runs); total > maxContents {
			damaged(e.offset, corruptAt(e.offset, "the agent needs "+tooManyInIndex+" from other agents", maxContents, segmentWeight))
			break
		}
	}
	runs, err := h.index(span{e.offset, e.length}, true, damaged)
	if err != nil {
		return h, err
	}
	h.runs = append(h.runs, runs...)
	slices.SortStableFunc(h.runs, func(a, b run) int {
		return cmp.Or(cmp.Compare(a.segment, b.segment), cmp.Compare(a.from, b.from))
	})
	return h, nil
}

// index returns the locations of the contents in section s and checks that the items are
// consistent. For the agent's own section it also checks that no item is missing.
func (h *History) index(s span, own bool, damaged func(int64, error)) ([]run, error) {
	scan := h.archive.scan(frameAgent, s.offset, s.offset+s.length)
	found := runBuilder{end: s.offset + s.length}
	var check sectionChecker
	for broken := false; ; {
		item, p, err := scan.nextItem()
		switch {
		case errors.Is(err, errEnd):
			if err := check.end(); own && !broken && err != nil {
				damaged(s.offset, inFrame(makeItemPos(s.offset, 0), err))
			}
			return found.list, nil
		case isFailure(err):
			return nil, err
		case err != nil:
			broken = true
			damaged(p.frame(), err)
			continue
		}
		if !broken {
			if err := check.add(item); err != nil {
				broken = true
				damaged(p.frame(), inFrame(p, err))
			}
		}
		if own {
			h.record(item, p)
		}
		if err := found.add(item, p); err != nil {
			damaged(p.frame(), inFrame(p, err))
			return found.list, nil
		}
	}
}

// record updates the history with an item that was read at position p of the agent's own section of
// the archive. For example, it keeps the Agent item, and counts the Segment and Content items.
func (h *History) record(item Item, p itemPos) {
	switch item := item.(type) {
	case *Agent:
		if h.agent == nil {
			h.agent = item
		}
	case *Segment:
		h.segments++
	case *Content:
		h.own++
	case *Version:
		h.versions = cmp.Or(h.versions, p)
	}
}

// runBuilder builds the index of the keyframes and deltas that one agent's section of an archive
// stores.
type runBuilder struct {
	end   int64 // end offset of the section
	list  []run
	count int
}

func (r *runBuilder) add(item Item, p itemPos) error {
	switch item := item.(type) {
	case *Segment:
		r.count += segmentWeight
		if n := len(r.list); n > 0 && len(r.list[n-1].contents) == 0 {
			r.list = r.list[:n-1] // drop a segment whose contents were all damaged
		}
		r.list = append(r.list, run{
			segment: item.ID, parent: item.Parent, parentPosition: item.ParentPosition, first: item.First, end: r.end,
		})
	case *Content:
		r.count++
		r.content(item, p)
	}
	if r.count > maxContents {
		return corruptItem(tooManyInIndex+" are in one section", maxContents, segmentWeight)
	}
	return nil
}

// content adds c to the last range of consecutive contents, or starts a new range if damage has
// left a gap.
func (r *runBuilder) content(c *Content, p itemPos) {
	if len(r.list) == 0 || r.list[len(r.list)-1].segment != c.Segment {
		return // the Segment item of this content is damaged, so the base of its delta is unknown
	}
	last := &r.list[len(r.list)-1]
	switch {
	case len(last.contents) == 0:
		last.from = c.Position
	case uint64(c.Position) != uint64(last.from)+uint64(len(last.contents)):
		next := *last
		next.from, next.contents = c.Position, nil
		r.count += segmentWeight
		r.list = append(r.list, next)
		last = &r.list[len(r.list)-1]
	}
	last.contents = append(last.contents, p)
}

// contentsIn estimates the memory that the index in runs uses, measured in index entries. Each
// keyframe or delta counts as one entry, and each element of runs as segmentWeight more.
func contentsIn(runs []run) int {
	n := len(runs) * segmentWeight
	for i := range runs {
		n += len(runs[i].contents)
	}
	return n
}

// find returns the range of indexed contents that includes the given segment and position.
func (h *History) find(segment uint64, position uint32) (*run, bool) {
	i := sort.Search(len(h.runs), func(i int) bool {
		r := &h.runs[i]
		return r.segment > segment || r.segment == segment && r.from > position
	})
	if i == 0 {
		return nil, false
	}
	r := &h.runs[i-1]
	return r, r.segment == segment && int(position-r.from) < len(r.contents)
}

// chainLink is one content in the delta chain of a version.
type chainLink struct {
	segment  uint64
	position uint32
	pos      itemPos
	end      int64
}

// path returns the delta chain from a keyframe to the given content. It follows at most
// record.MaxChain links, even if the file contains a cycle.
func (h *History) path(segment uint64, position uint32) ([]chainLink, error) {
	var path []chainLink
	for len(path) < record.MaxChain {
		r, ok := h.find(segment, position)
		if !ok {
			return nil, corruptItem("content %d of segment %d is missing", position, segment)
		}
		path = append(path, chainLink{segment, position, r.contents[position-r.from], r.end})
		switch {
		case position > r.first:
			position--
		case r.parent == 0:
			slices.Reverse(path)
			return path, nil
		default:
			segment, position = r.parent, r.parentPosition
		}
	}
	return nil, corruptItem("content %d of segment %d is more than %d deltas from a keyframe", position, segment, record.MaxChain)
}

// Agent returns the agent's item, or the zero value if the item is damaged.
func (h *History) Agent() Agent {
	if h.agent == nil {
		return Agent{}
	}
	return *h.agent
}

// Versions returns the agent's versions, oldest first. The sequence ends after its first error.
func (h *History) Versions() iter.Seq2[*Version, error] {
	return func(yield func(*Version, error) bool) {
		if h.versions == 0 {
			return
		}
		s := h.archive.scan(frameAgent, h.versions.frame(), h.entry.offset+h.entry.length)
		for {
			item, p, err := s.nextItem()
			if errors.Is(err, errEnd) {
				return
			}
			if err != nil {
				yield(nil, err)
				return
			}
			v, ok := item.(*Version)
			if !ok || p < h.versions {
				continue
			}
			if !yield(v, nil) {
				return
			}
		}
	}
}

// Version returns the version with the given number, or the head if number is 0. For a missing
// version it returns hawser.ErrNotFound, or hawser.ErrCorrupt if the version may have been in a
// damaged part of the archive. A deleted agent has no versions.
func (h *History) Version(number uint64) (*Version, error) {
	number = cmp.Or(number, h.entry.Live)
	for v, err := range h.Versions() {
		if err != nil {
			return nil, err
		}
		if v.Number == number {
			return v, nil
		}
	}
	if h.damage != nil {
		return nil, fmt.Errorf("version %d is not in the readable part of the archive: %w", number, h.damage)
	}
	return nil, &hawser.Error{
		Code: hawser.CodeNotFound, Op: "version", Key: hawser.VersionRef{Agent: h.entry.ID, Number: number}.String(), Msg: "the version is not in this archive",
	}
}
