// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"cmp"
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Rewrite is a place where storing a keyframe with [Replace] would free the earlier contents.
type Rewrite struct {
	// Agent and Number name the version at the place.
	Agent  hawser.AgentID
	Number uint64
	// Segment, Position and Stamp are the arguments for the Replace.
	Segment  uint64
	Position uint32
	Stamp    uint64
	// Dead, Own and Rest are stored sizes. Dead is the size of the contents that only this
	// version's delta chain still needs. Own is the size of the content at the place, and Rest is
	// the size of the later contents in the segment.
	Dead, Own, Rest int64
	// Keyframe estimates the size of the new keyframe: the size of the chain's current keyframe,
	// but at most the size of the state.
	Keyframe int64
	// Grows is set if the agent's head is in the segment, so that the next save may extend it.
	Grows bool
}

// maxRewriteReads limits the records that one [View.Rewrites] call reads.
const maxRewriteReads = 10_000

// Rewrites lists the segments of an agent that hold unreferenced contents before their oldest
// existing version, if that version belongs to the agent. It scans the numbers below before (all if
// 0), newest first, and stops after 10,000 records. Pass next as before to continue; next is 0 when
// the scan is complete. An agent without a version has no rewrites.
func (v *View) Rewrites(id hawser.AgentID, before uint64) (rewrites []Rewrite, next uint64, err error) {
	return v.rewrites(id, before, maxRewriteReads)
}

func (v *View) rewrites(id hawser.AgentID, before uint64, reads int) (rewrites []Rewrite, next uint64, err error) {
	a, err := v.agent(id)
	if errors.Is(err, hawser.ErrNotFound) || err == nil && a.Live == 0 {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, err
	}
	from, to := max(a.Floor+1, a.Oldest), a.Head
	if before != 0 {
		to = min(to, before-1)
	}
	if from > to {
		return nil, 0, nil
	}
	head, err := v.chain(id, a.Live)
	if err != nil {
		return nil, 0, err
	}
	order, next, err := v.lowest(id, from, to, reads)
	if err != nil {
		return nil, 0, err
	}
	for _, low := range order {
		r, ok, err := v.rewrite(id, low)
		if err != nil {
			return nil, 0, err
		}
		if ok {
			r.Grows = head.Segment == r.Segment
			rewrites = append(rewrites, r)
		}
	}
	return rewrites, next, nil
}

// lowest returns, for each segment, the live version at its lowest position among the numbers in
// [from, to], sorted by number. If it stops at the limit of reads, next is the number below which
// to continue. It may miss a lower version outside the range; rewrite detects that.
func (v *View) lowest(id hawser.AgentID, from, to uint64, reads int) (order []candidate, next uint64, err error) {
	index := map[uint64]int{}
	s := scan{v: v}
	err = s.newestFirst(id, from, to, func(c candidate) bool {
		if s.reads > reads {
			next = c.number + 1
			return false
		}
		i, seen := index[c.at.Segment]
		switch {
		case c.bad:
		case !seen:
			index[c.at.Segment] = len(order)
			order = append(order, c)
		case c.at.Position <= order[i].at.Position:
			order[i] = c
		}
		return true
	})
	slices.SortFunc(order, func(a, b candidate) int { return cmp.Compare(a.number, b.number) })
	return order, next, err
}

// rewrite measures the contents before a version, and reports whether they are unreferenced and a
// keyframe would free any bytes.
func (v *View) rewrite(id hawser.AgentID, low candidate) (Rewrite, bool, error) {
	s, err := v.segment(low.at, 0)
	if err != nil {
		return Rewrite{}, false, err
	}
	r := Rewrite{Agent: id, Number: low.number, Segment: low.at.Segment, Position: low.at.Position, Stamp: s.stamp}
	for i, e := range s.entries {
		position := s.first + uint32(i)
		switch {
		case position < low.at.Position && e.refs > 0:
			return Rewrite{}, false, nil
		case position < low.at.Position:
			r.Dead += int64(e.bytes)
		case position == low.at.Position:
			r.Own = int64(e.bytes)
		default:
			r.Rest += int64(e.bytes)
		}
	}
	r.Keyframe = int64(min(uint64(s.chain(low.at.Position).Keyframe), low.size))
	above, err := v.weightAbove(s.parent)
	r.Dead += above
	return r, r.Dead > 0, err
}

// weightAbove returns the number of bytes that dropping one reference to a place would free.
func (v *View) weightAbove(at table.Place) (bytes int64, err error) {
	for at.Segment != 0 {
		s, err := v.segment(at, 0)
		if err != nil {
			return 0, err
		}
		if at.Position != s.tip() || s.entries[len(s.entries)-1].refs > 1 {
			return bytes, nil
		}
		left := len(s.entries)
		for left > 0 && (left == len(s.entries) || s.entries[left-1].refs == 0) {
			left--
			bytes += int64(s.entries[left].bytes)
		}
		if left > 0 {
			return bytes, nil
		}
		at = s.parent
	}
	return bytes, nil
}
