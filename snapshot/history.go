// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// History provides access to one agent's versions in an archive. It holds an index of the contents
// that the versions need. It is not safe for concurrent use.
type History struct {
	archive *Archive
	entry   Entry
	agent   *Agent // nil if the Agent item is damaged
	// contents indexes the agent's own section, and borrowed the shared segments of each span that it needs.
	contents *contentIndex
	borrowed []*contentIndex

	segments, own uint64 // number of segments and contents in the agent's own section

	versions itemPos // file position of the agent's first Version item, or 0
	damage   error   // first corruption found, or nil
	state    cachedState
	cache    *cache
	// reserve is nil unless a verification limits its memory.
	reserve func(size int64) (release func(), err error)
}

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
	total, stored := 0, int64(0)
	for _, s := range e.needs {
		index, cached := c.sections[s]
		if !cached {
			var err error
			if index, err = h.index(s, false, damaged); err != nil {
				return h, err
			}
			c.addSection(index)
		}
		h.borrowed = append(h.borrowed, index)
		total += index.weight
		stored += s.length
		if err := checkWeight(total, stored); err != nil {
			damaged(e.offset, inFrame(makeItemPos(e.offset, 0), err))
			break
		}
	}
	var err error
	h.contents, err = h.index(span{e.offset, e.length}, true, damaged)
	return h, err
}

// index returns the locations of the contents in s, and checks that the items are consistent. For the
// agent's own section it also checks that no item is missing. Any other span may cover several sections,
// and only their shared segments are indexed.
func (h *History) index(s span, own bool, damaged func(int64, error)) (*contentIndex, error) {
	scan := h.archive.scan(frameAgent, s.offset, s.offset+s.length)
	found := &contentIndex{span: s, onlyShared: !own}
	defer found.sort()
	var check sectionChecker
	for broken := false; ; {
		item, p, err := scan.nextItem()
		switch {
		case errors.Is(err, errEnd):
			if err := check.end(); own && !broken && err != nil {
				damaged(s.offset, inFrame(makeItemPos(s.offset, 0), err))
			}
			return found, nil
		case isFailure(err):
			return nil, err
		case err != nil:
			broken = true
			damaged(p.frame(), err)
			continue
		}
		if _, isAgent := item.(*Agent); isAgent && !own {
			check = sectionChecker{}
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
			return found, nil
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

// find returns the run that includes the given segment and position.
func (h *History) find(segment uint64, position uint32) (run, bool) {
	r, ok := h.contents.find(segment, position)
	for i := 0; !ok && i < len(h.borrowed); i++ {
		r, ok = h.borrowed[i].find(segment, position)
	}
	return r, ok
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
