// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Erase frees the bytes of removed versions that are still stored because later deltas in their
// segment are based on them; see [Remove].
//
// No version or segment may refer to the positions [From, To). Erase replaces the delta at each of
// these positions with the field Same, a delta that changes nothing. It replaces the delta at To
// with the field Content, a delta whose base is the state before From. No version changes as a
// result. The segment must still have the Stamp that it had when both deltas were computed.
type Erase struct {
	Segment, Stamp uint64
	From, To       uint32
	// Same is a delta that changes nothing, in the format of package delta.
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

// Apply replaces the deltas at the positions from From to To. No version changes, so neither does
// the revision.
func (e *Erase) Apply(tx *table.Tx) (table.Result, error) { return e.apply(tx, hawser.AgentID{}) }

func (e *Erase) apply(tx *table.Tx, user hawser.AgentID) (table.Result, error) {
	c := Of(tx)
	if e.Content.Kind != record.Delta || e.Content.Encoding != record.Raw || len(e.Same) == 0 {
		return c.Refuse(table.Invalid("erase", "the contents are not deltas"))
	}
	if e.Content.Size > maxDelta {
		return c.Refuse(table.Invalid("erase", fmt.Sprintf("the delta has %d bytes, the limit is %d", e.Content.Size, maxDelta)))
	}
	s, err := c.segment(e.Segment)
	if err != nil {
		return table.Result{}, err
	}
	if err := e.check(s); err != nil {
		return c.Refuse(err)
	}
	content, refusal, err := c.Staged(e.Content)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	same := Stored{
		Bytes: uint64(len(e.Same)),
		Kind:  record.Delta, Encoding: record.Raw, Size: uint64(len(e.Same)), CRC32C: record.Checksum(e.Same), Data: e.Same,
	}
	for p := e.From; p < e.To; p++ {
		if err := c.unmarkErased(c.replaceContent(s, p, same)); err != nil {
			return table.Result{}, err
		}
	}
	c.replaceContent(s, e.To, content)
	for p := e.From; p <= e.To; p++ {
		c.noteRewrite(table.Place{Segment: e.Segment, Position: p}, user)
	}
	s.stamp++
	return c.Result(), nil
}

// replaceContent replaces the keyframe or delta at a position of segment s, and returns its
// location.
func (c Histories) replaceContent(s *segment, position uint32, content Stored) table.Place {
	at, e := table.Place{Segment: s.number, Position: position}, s.entry(position)
	c.dropContent(at, e)
	refs := e.refs
	*e = content.entry()
	e.refs = refs
	s.Changed = true
	c.putContent(at, content)
	return at
}

// check returns an error if the command cannot be applied to segment s. s is nil if the segment
// does not exist.
func (e *Erase) check(s *segment) error {
	refused := func(msg string) error {
		return &hawser.Error{Code: hawser.CodeRefused, Op: "erase", Key: fmt.Sprintf("segment %d, positions %d to %d", e.Segment, e.From, e.To), Msg: msg}
	}
	switch {
	case s == nil:
		return refused("the segment does not exist")
	case s.stamp != e.Stamp:
		return refused("the segment has changed")
	case e.From >= e.To || e.From <= s.first || s.entry(e.To) == nil || s.entry(e.To).refs == 0:
		return refused("the range must follow another position and end at a position that is in use")
	}
	for p := e.From; p < e.To; p++ {
		if s.entry(p).refs != 0 {
			return refused("a position in the range is still in use")
		}
	}
	return nil
}

// markErased schedules the keyframe or delta of an explicitly removed version for erasure by the
// garbage collector, unless that data was already freed.
func (c Histories) markErased(ref hawser.VersionRef, at table.Place) error {
	s, err := c.segment(at.Segment)
	if err != nil || s == nil || s.entry(at.Position) == nil {
		return err
	}
	f := table.Encode(nil, &erasureRecord{ref})
	c.Put(erasureKey(nil, at), f)
	return nil
}

// unmarkErased removes the record that schedules the keyframe or delta at the given location for
// erasure. It is called after that data was freed.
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

// erasureRecord identifies a removed version whose stored bytes the garbage collector has yet to
// erase.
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

// Erasure describes stored keyframes and deltas whose versions no longer exist, and that the
// garbage collector must erase. They are at the positions [From, To) of a segment. At least one of
// those versions was removed explicitly by a [Remove]. Next is the number of Agent's version at
// position To.
//
// An Erasure can also free data in another segment, which cannot be erased while the first delta of
// Segment is based on it. The range is then at the start of Segment and may be empty. Writing a
// keyframe at position To removes that dependency.
type Erasure struct {
	Agent          hawser.AgentID
	Segment, Stamp uint64
	From, To       uint32
	// Base is the number of the agent's version that precedes the range to erase in the segment. It
	// is 0 if the range is at the start of the segment, in which case a [Replace] at position To
	// frees the range.
	Base, Next uint64
}

const (
	// maxErasures limits how many records of pending erasures one [View.Erasures] call reads.
	maxErasures = 100
	// erasureReach limits the first search for a removed version's neighbors in its segment to this
	// many version numbers in each direction. A segment has at most 65 contents.
	erasureReach = 256
)

// Erasures lists the ranges of keyframes and deltas that the garbage collector must free after a
// Remove, at most one per segment. It reads up to 100 records of pending erasures, starting after
// the given location. It returns the location of the last record read, or zero when the scan is
// complete. It omits a range if the only versions next to it belong to another agent.
func (v *View) Erasures(after table.Place) (list []Erasure, last table.Place, err error) {
	it, err := v.Snap.Iter(append(erasureKey(nil, after), 0), []byte{table.PrefixErasure + 1})
	if err != nil {
		return nil, last, err
	}
	var all branches
	n, listed := 0, map[uint64]bool{}
	for ; err == nil && n < maxErasures && it.Next(); n++ {
		var rec *erasureRecord
		if rec, err = table.Parse[erasureRecord](it.Value()); err != nil || len(it.Key()) != 13 {
			err = table.Damaged("mark of a removed version", table.ErrMalformed)
			break
		}
		last = table.Place{Segment: binary.BigEndian.Uint64(it.Key()[1:]), Position: binary.BigEndian.Uint32(it.Key()[9:])}
		if listed[last.Segment] {
			continue // return at most one erasure per segment, because applying one invalidates the others in that segment
		}
		var e Erasure
		var ok bool
		if e, ok, err = v.erasure(last, rec.VersionRef, &all); ok && !listed[e.Segment] {
			list, listed[last.Segment], listed[e.Segment] = append(list, e), true, true
		}
	}
	if n < maxErasures {
		last = table.Place{}
	}
	return list, last, errors.Join(err, it.Close())
}

// erasure returns the next step that is needed to free the keyframe or delta at the given location,
// and reports whether there is such a step. The step usually erases the whole run of unreferenced
// positions around that location.
func (v *View) erasure(at table.Place, removed hawser.VersionRef, all *branches) (e Erasure, ok bool, err error) {
	s, err := v.segment(at, 0)
	if err != nil {
		return e, false, err
	}
	a, _, err := table.ReadAgent(v.Snap, new([]byte), removed.Agent)
	if err != nil {
		return e, false, err
	}
	e = Erasure{Agent: removed.Agent, Segment: at.Segment, Stamp: s.stamp, From: at.Position, To: at.Position}
	for s.entry(e.To).refs == 0 { // always terminates, because the last entry of a segment has refs > 0
		e.To++
	}
	for e.From < e.To && e.From > s.first && s.entry(e.From-1).refs == 0 {
		e.From--
	}
	hasNeighbors := func() bool { return e.Next != 0 && (e.Base != 0 || e.From == s.first || e.From == e.To) }
	if err := v.findNeighbors(&e, a.Floor, removed.Number); err != nil || hasNeighbors() {
		return e, err == nil && e.From < e.To, err
	}
	if err := all.load(v, removed.Agent, &a); err != nil {
		return e, false, err
	}
	before, after := table.Place{Segment: at.Segment, Position: e.From - 1}, table.Place{Segment: at.Segment, Position: e.To}
	if e.Next = all.versions[after]; e.From > s.first {
		e.Base = all.versions[before]
	}
	switch {
	case hasNeighbors():
		ok = e.From < e.To
	case e.Next == 0:
		e, ok = all.detach[after]
	default:
		e, ok = all.detach[before]
	}
	return e, ok, nil
}

// findNeighbors looks for the versions that precede and follow the range of erasure e in its
// segment, and stores their numbers in e.Base and e.Next. It searches only the version numbers near
// that of the removed version.
func (v *View) findNeighbors(e *Erasure, floor, removed uint64) error {
	scan := retentionScan{v: v}
	from := max(floor+1, removed-min(removed, erasureReach)) // skip versions up to floor, which were deleted with the agent and are being freed
	return scan.newestFirst(e.Agent, from, max(from, removed+erasureReach), func(c candidate) bool {
		switch {
		case c.bad || c.at.Segment != e.Segment:
		case c.at.Position == e.To:
			e.Next = c.number
		case c.at.Position+1 == e.From:
			e.Base = c.number
		}
		return true
	})
}

// Erase builds the [Erase] command for e, whose Base must not be 0. If the new delta is long, it is
// returned in parts, which the caller must stage under an upload ID of its choice. Erase holds
// three states in memory. The error matches hawser.ErrTooLarge if the delta between the neighboring
// versions exceeds the maximum size.
func (v *View) Erase(e Erasure) (c *Erase, parts [][]byte, err error) {
	_, base, err := v.Materialise(e.Agent, e.Base)
	if err != nil {
		return nil, nil, err
	}
	_, next, err := v.Materialise(e.Agent, e.Next)
	if err != nil {
		return nil, nil, err
	}
	same, err := record.Difference(base, base)
	if err != nil {
		return nil, nil, err
	}
	c = &Erase{Segment: e.Segment, Stamp: e.Stamp, From: e.From, To: e.To, Same: same.Data}
	c.Content, err = record.Difference(base, next)
	if err == nil && len(c.Content.Data) > maxDelta { // clients and imports would reject such a large delta
		return nil, nil, hawser.Errorf(hawser.CodeTooLarge, "erase", e.Agent.String(),
			"the delta between versions %d and %d has %d bytes, the limit is %d", e.Base, e.Next, len(c.Content.Data), maxDelta)
	}
	if err == nil && len(c.Content.Data) > record.MaxInline {
		parts = record.PartsOf(c.Content.Data)
		c.Content.Data, c.Content.Parts = nil, uint32(len(parts))
	}
	return c, parts, err
}
