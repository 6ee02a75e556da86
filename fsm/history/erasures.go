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

// Erasure is a run of contents, From to To-1 in a segment, whose versions are gone,
// some of them by a [Remove]. The version Next of Agent is at To.
type Erasure struct {
	Agent          hawser.AgentID
	Segment, Stamp uint64
	From, To       uint32
	// Base is the agent's version before the run. It is 0 if the segment begins with
	// the run: then a [Replace] at To frees it.
	Base, Next uint64
}

const (
	// maxErasures is how many marks one [View.Erasures] reads.
	maxErasures = 100
	// erasureReach is how far from a removed version's number those are looked for that
	// are before and after it in its segment, which has at most 65 contents.
	erasureReach = 256
)

// Erasures lists what the janitor is to free after a Remove, one run a segment. It reads
// 100 marks after a place, and returns the last one, none at the end. What only another
// agent's versions surround is left out.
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
			continue // it changes with the run before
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

// erasure finds the run around a place, if it can go.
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
	for s.entry(e.To).refs == 0 { // the last one has a reference
		e.To++
	}
	scan := scan{v: v}
	from := max(a.Floor+1, removed.Number-min(removed.Number, erasureReach)) // what a delete left is being reclaimed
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

// Erase makes the command for an [Erasure] that has a Base. A long Content is in parts, to
// be staged under an upload that the caller chooses. Three states are held. The error matches
// hawser.ErrTooLarge if the versions around the run differ in more than a delta may have.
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
	if err == nil && len(c.Content.Data) > maxDelta { // no client would take it, nor an import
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
