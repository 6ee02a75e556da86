// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// branches describes how the segments of one agent depend on each other. If a segment's first delta
// is based on a keyframe or delta in another segment, that data stays stored even after its own
// version was removed.
type branches struct {
	agent hawser.AgentID
	// versions maps the location of each restorable version's keyframe or delta to the number of
	// that version.
	versions map[table.Place]uint64
	// detach has an entry for each location whose keyframe or delta is the base of other segments.
	// The entry describes the next keyframe that must be written to make those segments independent
	// of that location.
	detach map[table.Place]Erasure
}

// load fills b with the data of the given agent, unless b already holds that agent's data. It reads
// all versions of the agent.
func (b *branches) load(v *View, id hawser.AgentID, a *table.AgentRecord) error {
	if b.agent == id {
		return nil
	}
	*b = branches{agent: id, versions: map[table.Place]uint64{}, detach: map[table.Place]Erasure{}}
	scan, first := retentionScan{v: v}, map[uint64]table.Place{}
	err := scan.newestFirst(id, a.Floor+1, max(a.Floor+1, a.Head), func(c candidate) bool {
		if !c.bad {
			b.versions[c.at] = c.number
			if at, ok := first[c.at.Segment]; !ok || c.at.Position < at.Position {
				first[c.at.Segment] = c.at
			}
		}
		return true
	})
	if err != nil {
		return err
	}
	// Visit parent segments, which have lower numbers, before their children, because one keyframe
	// in a parent also detaches its children.
	for _, at := range slices.SortedFunc(maps.Values(first), func(x, y table.Place) int { return cmp.Compare(x.Segment, y.Segment) }) {
		if err := b.add(v, at); err != nil {
			return err
		}
	}
	return nil
}

// add records in b.detach each location that a new keyframe at the given location would help to
// free.
func (b *branches) add(v *View, at table.Place) error {
	var keyframe Erasure
	for {
		s, err := v.segment(at, 0)
		if err != nil {
			return err
		}
		isFirstInUse := !slices.ContainsFunc(s.entries[:at.Position-s.first], func(e segmentEntry) bool { return e.refs > 0 })
		if _, isKnown := b.detach[s.parent]; isKnown || !isFirstInUse || s.parent.Segment == 0 {
			return nil
		}
		if keyframe.Segment == 0 {
			keyframe = Erasure{Agent: b.agent, Segment: at.Segment, Stamp: s.stamp, From: s.first, To: at.Position, Next: b.versions[at]}
		}
		at, b.detach[s.parent] = s.parent, keyframe
	}
}
