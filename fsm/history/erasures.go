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

// Erasure is a run of contents at positions [From, To) of a segment whose versions no longer exist,
// at least one because of a [Remove]. Version Next of Agent is at position To.
type Erasure struct {
	Agent          hawser.AgentID
	Segment, Stamp uint64
	From, To       uint32
	// Base is the agent's version before the run. It is 0 if the segment begins with the run, in
	// which case a [Replace] at To frees the run.
	Base, Next uint64
}

const (
	// maxErasures limits the marks that one [View.Erasures] call reads.
	maxErasures = 100
	// erasureReach is the distance from a removed version's number within which its neighbors in
	// the segment are searched. A segment has at most 65 contents.
	erasureReach = 256
)

// Erasures lists the runs that the garbage collector must free after a Remove, at most one per
// segment. It reads up to 100 marks after the given place, and returns the place of the last one,
// or zero when the scan is complete. It omits runs whose neighbors are only versions of another
// agent.
func (v *View) Erasures(after table.Place) (list []Erasure, last table.Place, err error) {
	it, err := v.Snap.Iter(append(erasureKey(nil, after), 0), []byte{table.PrefixErasure + 1})
	if err != nil {
		return nil, last, err
	}
	n := 0
	for ; err == nil && n < maxErasures && it.Next(); n++ {
		var rec *erasureRecord
		if rec, err = table.Parse[erasureRecord](it.Value()); err != nil || len(it.Key()) != 13 {
			err = table.Damaged("mark of a removed version", table.ErrMalformed)
			break
		}
		last = table.Place{Segment: binary.BigEndian.Uint64(it.Key()[1:]), Position: binary.BigEndian.Uint32(it.Key()[9:])}
		if len(list) > 0 && list[len(list)-1].Segment == last.Segment {
			continue // erasing the previous run changes the segment's stamp
		}
		var e Erasure
		var ok bool
		if e, ok, err = v.erasure(last, rec.VersionRef); ok {
			list = append(list, e)
		}
	}
	if n < maxErasures {
		last = table.Place{}
	}
	return list, last, errors.Join(err, it.Close())
}

// erasure returns the run around a place, and reports whether it can be erased.
func (v *View) erasure(at table.Place, removed hawser.VersionRef) (e Erasure, ok bool, err error) {
	s, err := v.segment(at, 0)
	if err != nil || s.entry(at.Position).refs > 0 {
		return e, false, err
	}
	a, _, err := table.ReadAgent(v.Snap, new([]byte), removed.Agent)
	if err != nil {
		return e, false, err
	}
	e = Erasure{Agent: removed.Agent, Segment: at.Segment, Stamp: s.stamp, From: at.Position, To: at.Position}
	for e.From > s.first && s.entry(e.From-1).refs == 0 {
		e.From--
	}
	for s.entry(e.To).refs == 0 { // terminates because the tip is always referenced
		e.To++
	}
	scan := scan{v: v}
	from := max(a.Floor+1, removed.Number-min(removed.Number, erasureReach)) // versions below the floor are being reclaimed
	err = scan.newestFirst(removed.Agent, from, max(from, removed.Number+erasureReach), func(c candidate) bool {
		switch {
		case c.bad || c.at.Segment != at.Segment:
		case c.at.Position == e.To:
			e.Next = c.number
		case c.at.Position+1 == e.From:
			e.Base = c.number
		}
		return true
	})
	return e, err == nil && e.Next != 0 && (e.Base != 0 || e.From == s.first), err
}

// Erase builds the command for an [Erasure] that has a Base. If the new content is long, it is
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
	if err == nil && len(c.Content.Data) > maxDelta { // clients and imports would reject it
		return nil, nil, &hawser.Error{
			Code: hawser.CodeTooLarge, Op: "erase", Key: e.Agent.String(),
			Msg: fmt.Sprintf("versions %d and %d differ in %d bytes, a delta has %d at most", e.Base, e.Next, len(c.Content.Data), maxDelta),
		}
	}
	if err == nil && len(c.Content.Data) > record.MaxInline {
		parts = record.PartsOf(c.Content.Data)
		c.Content.Data, c.Content.Parts = nil, uint32(len(parts))
	}
	return c, parts, err
}
