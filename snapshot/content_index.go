// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"cmp"
	"slices"
	"sort"
)

// The weight of an index bounds its memory, in units of 8 bytes. A content counts as 1.
const (
	segmentWeight = 8
	// An index may have the weight baseWeight, plus weightPerByte for each byte of the file that it
	// covers. A small file therefore cannot exhaust a reader's memory. A real history of any length stays
	// far below the limit, because the nonces of its versions do not compress.
	baseWeight    = 1 << 25
	weightPerByte = 8
)

// checkWeight returns an error if an index is too large for the stored bytes that it covers.
func checkWeight(weight int, stored int64) error {
	if int64(weight) > baseWeight+weightPerByte*stored {
		return corruptItem("%d bytes cannot hold %d contents (each segment counts as %d)", stored, weight, segmentWeight)
	}
	return nil
}

// run holds the file positions of consecutive contents of one segment, all within one section.
type run struct {
	segment, parent uint64
	parentPosition  uint32
	first           uint32 // position of the segment's first keyframe or delta
	from            uint32 // position of the first element of contents
	end             int64  // end offset of the indexed span
	contents        []itemPos
}

// loneKeyframe is the compact form of a run with only a keyframe at position 0. Small states are always
// stored that way, so one agent can have many millions.
type loneKeyframe struct {
	segment uint64
	content [1]itemPos
}

// contentIndex locates the keyframes and deltas in a span of the file. Call add with all items, then
// sort, and then find.
type contentIndex struct {
	span
	// onlyShared omits the segments that no other agent can use. The index then has only runs.
	onlyShared bool
	runs       []run
	lone       []loneKeyframe
	weight     int
	// open is the run that add is building. Its segment is 0 while add skips contents.
	open run
}

func (x *contentIndex) add(item Item, p itemPos) error {
	switch item := item.(type) {
	case *Segment:
		x.closeRun()
		x.open.segment = 0
		if item.Shared || !x.onlyShared {
			x.open = run{
				segment: item.ID, parent: item.Parent, parentPosition: item.ParentPosition, first: item.First,
				end: x.end(), contents: x.open.contents,
			}
		}
	case *Content:
		x.addContent(item, p)
	}
	return checkWeight(x.weight, x.length)
}

// addContent adds c to the open run, or starts a new run if damage has left a gap.
func (x *contentIndex) addContent(c *Content, p itemPos) {
	if c.Segment != x.open.segment {
		return // the segment is omitted, or its item is damaged so that the base of this delta is unknown
	}
	if uint64(c.Position) != uint64(x.open.from)+uint64(len(x.open.contents)) {
		x.closeRun()
	}
	if len(x.open.contents) == 0 {
		x.open.from = c.Position
		x.weight += segmentWeight
	}
	x.open.contents = append(x.open.contents, p)
	x.weight++
}

// closeRun moves the contents of the open run into the index.
func (x *contentIndex) closeRun() {
	r := x.open
	x.open.contents = r.contents[:0]
	isLone := len(r.contents) == 1 && r.parent == 0 && r.first == 0 && r.from == 0
	switch {
	case isLone && !x.onlyShared:
		x.lone = append(x.lone, loneKeyframe{r.segment, [1]itemPos(r.contents)})
	case len(r.contents) > 0:
		r.contents = slices.Clone(r.contents)
		x.runs = append(x.runs, r)
	}
}

// sort completes the index.
func (x *contentIndex) sort() {
	x.closeRun()
	slices.SortFunc(x.lone, func(a, b loneKeyframe) int { return cmp.Compare(a.segment, b.segment) })
	slices.SortFunc(x.runs, func(a, b run) int {
		return cmp.Or(cmp.Compare(a.segment, b.segment), cmp.Compare(a.from, b.from))
	})
}

// find returns the run that includes the given segment and position.
func (x *contentIndex) find(segment uint64, position uint32) (run, bool) {
	if position == 0 {
		i, ok := slices.BinarySearchFunc(x.lone, segment, func(k loneKeyframe, segment uint64) int { return cmp.Compare(k.segment, segment) })
		if ok {
			return run{segment: segment, end: x.end(), contents: x.lone[i].content[:]}, true
		}
	}
	i := sort.Search(len(x.runs), func(i int) bool {
		r := &x.runs[i]
		return r.segment > segment || (r.segment == segment && r.from > position)
	})
	if i == 0 {
		return run{}, false
	}
	r := x.runs[i-1]
	return r, r.segment == segment && int(position-r.from) < len(r.contents)
}
