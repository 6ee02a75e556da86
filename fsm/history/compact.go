// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Replace replaces the delta at Position of a segment with the keyframe in Content, and frees the
// segment's earlier keyframe and deltas. No version or segment may refer to those, and the segment
// must still have the Stamp that it had when Content was built.
type Replace struct {
	Segment  uint64
	Position uint32
	Stamp    uint64
	Content  record.Content
}

// Fields implements [table.Record].
func (r *Replace) Fields(f *table.Fields) {
	f.Uint(&r.Segment)
	f.Uint32(&r.Position)
	f.Uint(&r.Stamp)
	f.Content(&r.Content)
}

// Apply replaces a delta with a keyframe. No version changes, so neither does the revision.
func (r *Replace) Apply(tx *table.Tx) (table.Result, error) { return r.apply(tx, hawser.AgentID{}) }

func (r *Replace) apply(tx *table.Tx, user hawser.AgentID) (table.Result, error) {
	c := Of(tx)
	if r.Content.Kind != record.Keyframe || r.Content.Encoding != record.Raw && r.Content.Encoding != record.Zstd {
		return c.Refuse(table.Invalid("replace", "the content is not a keyframe"))
	}
	s, err := c.segment(r.Segment)
	if err != nil {
		return table.Result{}, err
	}
	if err := r.check(s); err != nil {
		return c.Refuse(err)
	}
	content, refusal, err := c.Staged(r.Content)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	c.noteRewrite(table.Place{Segment: r.Segment, Position: r.Position}, user)
	return c.Result(), c.replace(s, r.Position, content)
}

// check returns an error if the command cannot be applied to segment s. s is nil if the segment
// does not exist.
func (r *Replace) check(s *segment) error {
	refused := func(msg string) error {
		return &hawser.Error{Code: hawser.CodeRefused, Op: "replace", Key: fmt.Sprintf("segment %d, position %d", r.Segment, r.Position), Msg: msg}
	}
	switch {
	case s == nil:
		return refused("the segment does not exist")
	case s.stamp != r.Stamp:
		return refused("the segment has changed")
	case s.entry(r.Position) == nil || s.entry(r.Position).refs == 0:
		return refused("the position is not in use")
	case r.Position == s.first && s.parent.Segment == 0:
		return refused("the position is already a keyframe")
	}
	for _, e := range s.entries[:r.Position-s.first] {
		if e.refs != 0 {
			return refused("an earlier position is still in use")
		}
	}
	return nil
}

func (c Histories) replace(s *segment, position uint32, content Stored) error {
	refs := s.entry(position).refs
	for p := s.first; p <= position; p++ {
		at := table.Place{Segment: s.number, Position: p}
		c.dropContent(at, s.entry(p))
		if p == position {
			break
		}
		if err := c.unmarkErased(at); err != nil {
			return err
		}
	}
	s.entries = s.entries[position-s.first:]
	s.entries[0] = content.entry()
	s.entries[0].refs = refs
	c.putContent(table.Place{Segment: s.number, Position: position}, content)
	parent := s.parent
	s.first, s.parent, s.base, s.Changed = position, table.Place{}, record.Chain{}, true
	s.stamp++
	return c.release(parent)
}

// Rewrite identifies a delta that is worth replacing with a keyframe, because [Replace] could then
// free the keyframe and deltas before it.
type Rewrite struct {
	// Agent and Number identify the version that would be stored as a keyframe.
	Agent  hawser.AgentID
	Number uint64
	// Segment, Position and Stamp are the values to pass in the [Replace] command.
	Segment  uint64
	Position uint32
	Stamp    uint64
	// Dead, Own and Rest are stored sizes in bytes. Dead is the size of the earlier keyframe and
	// deltas that the new keyframe would free. Own is the size of the delta that it would replace.
	// Rest is the size of the later deltas of the segment.
	Dead, Own, Rest int64
	// Keyframe estimates the size of the keyframe that would replace the delta. The estimate is the
	// size of the delta chain's current keyframe, but at most the size of the state.
	Keyframe int64
	// Grows is set if the segment contains the agent's head version, so that the next save may
	// append to the segment.
	Grows bool
}

// maxRewriteReads limits the records that one [View.Rewrites] call reads.
const maxRewriteReads = 10_000

// Rewrites lists the deltas of an agent whose replacement by a keyframe would free storage. A
// segment qualifies if it has unreferenced data before its oldest existing version, and that
// version belongs to the agent. An agent without a version has no rewrites.
//
// Rewrites scans the version numbers less than before, or all numbers if before is 0. It scans
// newest first, and stops after 10,000 records. To continue, pass next as before; next is 0 when
// the scan is complete.
func (v *View) Rewrites(id hawser.AgentID, before uint64) (rewrites []Rewrite, next uint64, err error) {
	return v.rewrites(id, before, maxRewriteReads)
}

// recentRewriteReads is the number of versions that [View.RecentRewrites] reads. It covers the
// newest segment.
const recentRewriteReads = 2 * record.MaxChain

// RecentRewrites is like [View.Rewrites] for an agent's newest versions only.
func (v *View) RecentRewrites(id hawser.AgentID) ([]Rewrite, error) {
	rewrites, _, err := v.rewrites(id, 0, recentRewriteReads)
	return rewrites, err
}

// RewritesAfter is like [View.Rewrites] for only the first restorable version after the given
// number. If a range of versions up to that number was removed, that version's segment holds their
// remaining bytes.
func (v *View) RewritesAfter(id hawser.AgentID, number uint64) ([]Rewrite, error) {
	a, _, err := table.ReadAgent(v.Snap, new([]byte), id)
	if err != nil {
		return nil, err
	}
	var first candidate
	s := retentionScan{v: v}
	err = s.oldestFirst(id, max(number+1, a.Floor+1, a.Oldest), a.Live, func(c candidate) bool {
		if !c.bad {
			first = c
		}
		return c.bad
	})
	if err != nil || first.number == 0 {
		return nil, err
	}
	r, ok, err := v.rewrite(id, first)
	if err != nil || !ok {
		return nil, err
	}
	head, err := v.chain(id, a.Live)
	if err != nil {
		return nil, err
	}
	r.Grows = head.Segment == r.Segment
	return []Rewrite{r}, nil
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

// lowest returns, for each segment of an agent, the live version that has the lowest position in
// the segment. The result is sorted by version number. lowest scans only the versions from..to, so
// it may miss a version at a lower position; [View.rewrite] detects that case. If lowest stops
// because it has read the given number of records, the caller should continue with the versions
// below next.
func (v *View) lowest(id hawser.AgentID, from, to uint64, reads int) (order []candidate, next uint64, err error) {
	index := map[uint64]int{}
	s := retentionScan{v: v}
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

// rewrite computes how much storage would be freed by storing the version that the argument low
// describes as a keyframe. It reports true if no version refers to an earlier position of that
// version's segment, and the keyframe would free any bytes.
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
	above, err := v.freedBytes(s.parent)
	r.Dead += above
	return r, r.Dead > 0, err
}

// freedBytes returns the number of bytes that would be freed if the keyframe or delta at the given
// location lost one reference.
func (v *View) freedBytes(at table.Place) (bytes int64, err error) {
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
