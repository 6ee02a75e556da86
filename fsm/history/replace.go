// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Replace replaces the content at Position of a segment with a keyframe, and frees the contents
// before it. Those contents must be unreferenced, and the segment must still have the Stamp that it
// had when Content was built.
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
func (r *Replace) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if r.Content.Kind != record.Keyframe || r.Content.Encoding != record.Raw && r.Content.Encoding != record.Zstd {
		return c.Refuse(table.Invalid("replace", "the content is not a keyframe"))
	}
	s, err := c.segment(r.Segment)
	if err != nil {
		return table.Result{}, err
	}
	if err := r.allowed(s); err != nil {
		return c.Refuse(err)
	}
	content, refusal, err := c.Staged(r.Content)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	return c.Result(), c.replace(s, r.Position, content)
}

// allowed returns an error if the command cannot be applied to s, which may be nil.
func (r *Replace) allowed(s *segment) error {
	refused := func(msg string) error {
		return &hawser.Error{Code: hawser.CodeRefused, Op: "replace", Key: fmt.Sprintf("segment %d, position %d", r.Segment, r.Position), Msg: msg}
	}
	switch {
	case s == nil:
		return refused("there is no such segment")
	case s.stamp != r.Stamp:
		return refused("it has changed meanwhile")
	case s.entry(r.Position) == nil || s.entry(r.Position).refs == 0:
		return refused("nothing refers to it")
	case r.Position == s.first && s.parent.Segment == 0:
		return refused("it is a keyframe already")
	}
	for _, e := range s.entries[:r.Position-s.first] {
		if e.refs != 0 {
			return refused("something before it is in use")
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
