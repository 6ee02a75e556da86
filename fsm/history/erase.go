// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"encoding/binary"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Erase frees the bytes of versions that a [Remove] removed but that later deltas in their segment
// are based on. The contents at positions [From, To) must be unreferenced. Each is replaced by
// Same, a delta that changes nothing, and the content at To is replaced by Content, a delta to the
// state before From. No version changes as a result. The segment must still have the Stamp that it
// had when both deltas were computed.
type Erase struct {
	Segment, Stamp uint64
	From, To       uint32
	// Same is a delta in the format of package delta.
	Same    []byte
	Content record.Content
}

// Fields implements [table.Record].
func (e *Erase) Fields(f *table.Fields) {
	f.Uint(&e.Segment, &e.Stamp)
	f.Uint32(&e.From, &e.To)
	f.Bytes(&e.Same)
	f.Content(&e.Content)
}

// Apply replaces the contents. No version changes, so neither does the revision.
func (e *Erase) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if e.Content.Kind != record.Delta || e.Content.Encoding != record.Raw || len(e.Same) == 0 {
		return c.Refuse(table.Invalid("erase", "the contents are not deltas"))
	}
	if e.Content.Size > maxDelta {
		return c.Refuse(table.Invalid("erase", fmt.Sprintf("a delta of %d bytes, %d are possible", e.Content.Size, maxDelta)))
	}
	s, err := c.segment(e.Segment)
	if err != nil {
		return table.Result{}, err
	}
	if err := e.allowed(s); err != nil {
		return c.Refuse(err)
	}
	content, refusal, err := c.Staged(e.Content)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	same := Stored{Bytes: uint64(len(e.Same)), Content: record.Content{
		Kind: record.Delta, Encoding: record.Raw, Size: uint64(len(e.Same)), CRC32C: record.Checksum(e.Same), Data: e.Same,
	}}
	for p := e.From; p < e.To; p++ {
		if err := c.unmarkErased(c.exchange(s, p, same)); err != nil {
			return table.Result{}, err
		}
	}
	c.exchange(s, e.To, content)
	s.stamp++
	return c.Result(), nil
}

// exchange replaces the content at a position of s.
func (c Histories) exchange(s *segment, position uint32, content Stored) table.Place {
	at, e := table.Place{Segment: s.number, Position: position}, s.entry(position)
	c.dropContent(at, e)
	refs := e.refs
	*e = content.entry()
	e.refs = refs
	s.Changed = true
	c.putContent(at, content)
	return at
}

// allowed returns an error if the command cannot be applied to s, which may be nil.
func (e *Erase) allowed(s *segment) error {
	refused := func(msg string) error {
		return &hawser.Error{Code: hawser.CodeRefused, Op: "erase", Key: fmt.Sprintf("segment %d, positions %d to %d", e.Segment, e.From, e.To), Msg: msg}
	}
	switch {
	case s == nil:
		return refused("there is no such segment")
	case s.stamp != e.Stamp:
		return refused("it has changed meanwhile")
	case e.From >= e.To || e.From <= s.first || s.entry(e.To) == nil || s.entry(e.To).refs == 0:
		return refused("there is nothing before them or at their end")
	}
	for p := e.From; p < e.To; p++ {
		if s.entry(p).refs != 0 {
			return refused("one of them is in use")
		}
	}
	return nil
}

// markErased marks the place of an explicitly removed version for erasure by the garbage collector,
// unless its content was already freed.
func (c Histories) markErased(ref hawser.VersionRef, at table.Place) error {
	s, err := c.segment(at.Segment)
	if err != nil || s == nil || s.entry(at.Position) == nil {
		return err
	}
	f := table.Encode(nil, &erasureRecord{ref})
	c.Put(erasureKey(nil, at), f)
	return nil
}

// unmarkErased removes the erasure mark of a place whose content was freed.
func (c Histories) unmarkErased(at table.Place) error {
	if c.State.Level < table.Level2 {
		return nil
	}
	c.Key = erasureKey(c.Key[:0], at)
	value, err := c.Get(c.Key)
	if value != nil {
		c.Drop(c.Key)
	}
	return err
}

// erasureRecord names the version that was removed.
type erasureRecord struct{ hawser.VersionRef }

// Fields implements [table.Record].
func (r *erasureRecord) Fields(f *table.Fields) {
	f.Format()
	f.Ref(&r.VersionRef)
}

func erasureKey(dst []byte, at table.Place) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, table.PrefixErasure), at.Segment)
	return binary.BigEndian.AppendUint32(dst, at.Position)
}
