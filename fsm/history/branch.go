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

// branches describes how the segments of one agent depend on each other. A segment that starts from
// a content keeps that content stored, even after the content's own version was removed.
type branches struct {
	agent hawser.AgentID
	// versions maps each place that has a restorable version to the number of that version.
	versions map[table.Place]uint64
	// detach maps a place from which segments start to the next keyframe that is needed to make those
	// segments independent of the place.
	detach map[table.Place]Erasure
}

// load describes the given agent, unless b already does. It reads all versions of the agent.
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
	// A parent has a lower number than its children. One keyframe in a parent detaches the children too.
	for _, at := range slices.SortedFunc(maps.Values(first), func(x, y table.Place) int { return cmp.Compare(x.Segment, y.Segment) }) {
		if err := b.add(v, at); err != nil {
			return err
		}
	}
	return nil
}

// add records the places that a keyframe at location at would help to release.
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
