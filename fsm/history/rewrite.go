// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// ReplaceFor is a [Replace] that names an agent whose versions use the segment. A purge of that
// agent can then remove the new keyframe from incremental backups.
type ReplaceFor struct {
	Agent hawser.AgentID
	Replace
}

// Fields implements [table.Record].
func (r *ReplaceFor) Fields(f *table.Fields) {
	f.Agent(&r.Agent)
	r.Replace.Fields(f)
}

// Apply implements fsm.Command.
func (r *ReplaceFor) Apply(tx *table.Tx) (table.Result, error) { return r.apply(tx, r.Agent) }

// EraseFor is an [Erase] that names an agent whose versions use the segment. As with [ReplaceFor],
// a purge of that agent can then remove the new deltas from incremental backups.
type EraseFor struct {
	Agent hawser.AgentID
	Erase
}

// Fields implements [table.Record].
func (e *EraseFor) Fields(f *table.Fields) {
	f.Agent(&e.Agent)
	e.Erase.Fields(f)
}

// Apply implements fsm.Command.
func (e *EraseFor) Apply(tx *table.Tx) (table.Result, error) { return e.apply(tx, e.Agent) }

// noteRewrite records in the change log that the keyframe or delta at the given location was
// rewritten for agent id, which may be zero. The logged key is the storage key of that location,
// followed by the agent's name.
func (c Histories) noteRewrite(at table.Place, id hawser.AgentID) {
	key := append(contentKey(c.Key[:0], at.Segment, at.Position), id.Namespace...)
	c.Key = append(append(key, 0), id.Name...)
	c.NoteChange(c.Key)
}

// NoteContent records the key of a version's keyframe or delta in the change log, for incremental
// backups. Call it for a new version whose data was stored by an earlier Raft log entry.
func (c Histories) NoteContent(rec *table.VersionRecord) {
	c.Key = contentKey(c.Key[:0], rec.Segment, rec.Position)
	c.NoteChange(c.Key)
}

// rewrite identifies a position in a segment that a [Replace] or an [Erase] has rewritten, and the
// agent that the command named.
type rewrite struct {
	position uint32
	agent    hawser.AgentID
}

// rewritten adds to the increment those keyframes and deltas of a segment that a [Replace] or an
// [Erase] has rewritten. They need separate handling, because a rewrite changes no version record.
// They count as belonging to the agent that the command named, unless another agent depends on
// them.
func (x *changeExporter) rewritten(segment uint64, rewrites []rewrite) error {
	s, err := readSegment(x.v.Snap, segment)
	rewrites = slices.DeleteFunc(rewrites, func(r rewrite) bool { return s.entry(r.position) == nil })
	if err != nil || len(rewrites) == 0 {
		return err
	}
	user := rewrites[0].agent
	if user.IsZero() || slices.ContainsFunc(rewrites, func(r rewrite) bool { return r.agent != user }) {
		user = hawser.AgentID{}
	} else {
		a, _, err := table.ReadAgent(x.v.Snap, new([]byte), user)
		if err != nil {
			return err
		}
		isPrivate := !s.shared
		if s.shared {
			if isPrivate, err = x.v.isOnlyUser(user, table.Place{Segment: segment, Position: rewrites[0].position}); err != nil {
				return err
			}
		}
		switch c := x.changed.agents[user]; {
		case !isPrivate:
			user = hawser.AgentID{}
		case a.Live == 0 || a.Created >= x.changed.Start || c != nil && c.inTrash:
			return nil // the increment has the agent's whole history, so it already contains the rewritten data
		}
	}
	for _, r := range rewrites {
		x.use(table.Place{Segment: segment, Position: r.position}, user)
	}
	return nil
}

// isOnlyUser reports whether agent id is the only agent that depends on the keyframe or delta at
// location from. It compares the stored reference counts with the references of the agent's
// versions, including deleted versions.
func (v *View) isOnlyUser(id hawser.AgentID, from table.Place) (bool, error) {
	refs, segments, err := v.references(id)
	if err != nil {
		return false, err
	}
	for number, s := range segments {
		first := s.first
		if number == from.Segment {
			first = from.Position
		} else if !descendsFrom(segments, s, from) {
			continue
		}
		for position := first; position <= s.tip(); position++ {
			if s.entry(position).refs != refs[table.Place{Segment: number, Position: position}] {
				return false, nil
			}
		}
	}
	return segments[from.Segment] != nil, nil
}

// descendsFrom reports whether the deltas of segment s are based, directly or indirectly, on the
// keyframe or delta at location from.
func descendsFrom(segments map[uint64]*segmentRecord, s *segmentRecord, from table.Place) bool {
	for ; s != nil; s = segments[s.parent.Segment] {
		if s.parent.Segment == from.Segment {
			return s.parent.Position >= from.Position
		}
	}
	return false
}

// references returns the segments that an agent's stored versions depend on. For each keyframe or
// delta, it also counts how many of those versions and segments refer to it.
func (v *View) references(id hawser.AgentID) (refs map[table.Place]uint64, segments map[uint64]*segmentRecord, err error) {
	it, err := v.Snap.Iter(table.VersionKey(nil, id, math.MaxUint64), append(table.VersionKey(nil, id, 0), 0))
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	refs, segments = map[table.Place]uint64{}, map[uint64]*segmentRecord{}
	for it.Next() {
		rec, err := table.Parse[table.VersionRecord](it.Value())
		if err != nil {
			return nil, nil, table.DamagedKey("record", id, 0)
		}
		for at := rec.Place(); at.Segment != 0 && rec.State != hawser.VersionGone; {
			if refs[at]++; segments[at.Segment] != nil {
				break
			}
			s, err := v.segment(at, 0)
			if err != nil {
				return nil, nil, err
			}
			segments[at.Segment], at = &s, s.parent
		}
	}
	return refs, segments, nil
}
