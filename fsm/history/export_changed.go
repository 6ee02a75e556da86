// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// Changed describes the changes to agents' histories that an increment must contain.
type Changed struct {
	// Start is the time of the first change.
	Start int64

	agents map[hawser.AgentID]*changedAgent
	// contents holds the location of each keyframe or delta that was written. rewrites lists, for
	// each segment, the keyframes and deltas that a [Replace] or an [Erase] has rewritten.
	contents map[table.Place]bool
	rewrites map[uint64][]rewrite
}

type changedAgent struct {
	// versions lists the numbers of the changed version records.
	versions []uint64
	// inTrash is set if the agent's trash record has changed. An undelete may then have made
	// versions visible again without changing their records.
	inTrash bool
}

// Add adds keys from the change log. They must be the keys of agents, versions, trash records,
// keyframes or deltas.
func (c *Changed) Add(keys []string) error {
	if c.agents == nil {
		c.agents, c.contents, c.rewrites = map[hawser.AgentID]*changedAgent{}, map[table.Place]bool{}, map[uint64][]rewrite{}
	}
	for _, key := range keys {
		if !c.add([]byte(key)) {
			return table.Damaged("change log", table.ErrMalformed)
		}
	}
	return nil
}

// add adds one key from the change log to c, and reports whether the key is well formed.
func (c *Changed) add(key []byte) bool {
	switch key[0] {
	case table.PrefixSegment:
		at := table.Place{Segment: binary.BigEndian.Uint64(key[1:]), Position: binary.BigEndian.Uint32(key[9:])}
		if id, isRewrite := table.SplitAgentKey(key[table.ContentKeyLen-1:]); isRewrite {
			c.rewrites[at.Segment] = append(c.rewrites[at.Segment], rewrite{at.Position, id})
		}
		c.contents[at] = true
		return true
	case table.PrefixChain:
		ref, _, ok := table.SplitRef(key[1:])
		a := c.agent(ref.Agent)
		a.versions = append(a.versions, ^ref.Number)
		return ok
	}
	id, ok := table.SplitAgentKey(key)
	a := c.agent(id)
	a.inTrash = a.inTrash || key[0] == table.PrefixTrash
	return ok
}

func (c *Changed) agent(id hawser.AgentID) *changedAgent {
	if c.agents[id] == nil {
		c.agents[id] = &changedAgent{}
	}
	return c.agents[id]
}

// ExportChangedSetting adds the record at key to an increment. The record is a retention policy, or
// a namespace's [table.FloorRecord].
func (v *View) ExportChangedSetting(key []byte, put increment.Put) error {
	value, exists, err := v.Snap.Get(key)
	id, isPolicy := table.SplitAgentKey(key)
	switch {
	case err != nil:
		return err
	case key[0] == table.PrefixFloor && exists:
		namespace := string(key[1:])
		floor, err := table.NamedFloor(namespace, value)
		if err != nil {
			return err
		}
		return put(increment.FloorKey(namespace), nil, &snapshot.Floor{Namespace: namespace, Number: floor.Number, Epoch: floor.Epoch})
	case !isPolicy:
		return nil
	case !exists:
		return put(increment.PolicyKey(id.Namespace, id.Name), nil)
	}
	rec, err := table.Parse[policyRecord](value)
	if err != nil {
		return table.Damaged(fmt.Sprintf("retention policy of %q", id), err)
	}
	policy := hawser.Policy{Namespace: id.Namespace, Prefix: id.Name, Retention: rec.Retention}
	return put(increment.PolicyKey(id.Namespace, id.Name), nil, &snapshot.Policy{Policy: policy})
}

// changeExporter holds the state of one call of [View.ExportChangedAgents].
type changeExporter struct {
	v       *View
	changed *Changed
	put     increment.Put
	// users maps the location of each keyframe or delta that the increment must contain to the
	// agents that need it. A zero agent ID stands for unknown agents.
	users map[table.Place][]hawser.AgentID
	// owners lists the changed agents that have a journal.
	owners []effect.Owner
}

// ExportChangedAgents exports the changed agents, their changed versions, and the keyframes and
// deltas that earlier backups lack. It returns the changed agents that have an effect journal.
func (v *View) ExportChangedAgents(ctx context.Context, c *Changed, put increment.Put) ([]effect.Owner, error) {
	x := &changeExporter{v: v, changed: c, put: put, users: map[table.Place][]hawser.AgentID{}}
	for _, id := range slices.SortedFunc(maps.Keys(c.agents), compareAgents) {
		if err := x.agent(id, c.agents[id]); err != nil {
			return nil, fmt.Errorf("agent %q: %w", id, err)
		}
	}
	for _, segment := range slices.Sorted(maps.Keys(c.rewrites)) {
		if err := errors.Join(ctx.Err(), x.rewritten(segment, c.rewrites[segment])); err != nil {
			return nil, err
		}
	}
	return x.owners, x.contents()
}

func compareAgents(a, b hawser.AgentID) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

// agent exports the changes of one agent. It exports the whole history if the agent is new or may
// have been undeleted. A new agent may be a fork, and earlier backups list the keyframes and deltas
// of a fork as needed only by its source.
func (x *changeExporter) agent(id hawser.AgentID, c *changedAgent) error {
	a, _, err := table.ReadAgent(x.v.Snap, new([]byte), id)
	if err != nil {
		return err
	}
	users, isNew := []hawser.AgentID{id}, a.Live != 0 && a.Created >= x.changed.Start
	isComplete := a.Live == 0 || isNew || c.inTrash
	if isComplete {
		if err := x.put(increment.CompleteKey(id), users); err != nil {
			return err
		}
	}
	var agent, journal []snapshot.Item
	if a.HasPast() {
		agent = append(agent, x.v.agentItem(id, a))
	}
	if a.Journal != 0 {
		journal = append(journal, &snapshot.Journal{Number: a.Journal, Owner: id})
		x.owners = append(x.owners, effect.Owner{Agent: id, Journal: a.Journal, IsComplete: isNew || c.inTrash})
	}
	if err := errors.Join(x.put(increment.AgentKey(id), users, agent...), x.put(increment.OwnerKey(id), users, journal...)); err != nil {
		return err
	}
	for _, number := range slices.Backward(c.versions) {
		rec, err := table.ReadVersion(x.v.Snap, new([]byte), id, number)
		switch {
		case err != nil:
		case rec == nil || rec.State == hawser.VersionGone:
			err = x.put(increment.VersionKey(id, number), users)
		case !isComplete && number > a.Floor:
			err = x.version(id, x.v.versionItem(id, rec), false)
		}
		if err != nil {
			return err
		}
	}
	if !isComplete || a.Live == 0 {
		return nil
	}
	all := exporter{v: x.v, emit: func(item snapshot.Item) error { return x.version(id, item.(*snapshot.Version), true) }} // the assertion is safe, because exporter.versions emits only this type
	return all.versions(id, a)
}

// version exports a version, and records the keyframe and deltas that it needs by following its
// delta chain backward. Unless all is set, it stops at the first of them that has not changed. The
// agent has needed that one before, so an earlier backup contains it.
func (x *changeExporter) version(id hawser.AgentID, v *snapshot.Version, all bool) error {
	var s segmentRecord
	for at := (table.Place{Segment: v.Segment, Position: v.Position}); at.Segment != 0 && (all || x.changed.contents[at]) && x.use(at, id); {
		if s.entries == nil {
			var err error
			if s, err = x.v.segment(at, 0); err != nil {
				return err
			}
		}
		if at.Position > s.first {
			at.Position--
		} else {
			at, s = s.parent, segmentRecord{}
		}
	}
	return x.put(increment.VersionKey(id, v.Number), []hawser.AgentID{id}, v)
}

// use records that an agent needs the keyframe or delta at the given location. It returns false if
// this was already recorded.
func (x *changeExporter) use(at table.Place, id hawser.AgentID) bool {
	users := x.users[at]
	if len(users) > 0 && users[len(users)-1] == id {
		return false
	}
	x.users[at] = append(users, id)
	return true
}

// contents exports the keyframes and deltas that are listed in x.users, each group preceded by the
// record of its segment.
func (x *changeExporter) contents() error {
	places := slices.SortedFunc(maps.Keys(x.users), func(a, b table.Place) int {
		return cmp.Or(cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.Position, b.Position))
	})
	for len(places) > 0 {
		n := 1
		for n < len(places) && places[n].Segment == places[0].Segment {
			n++
		}
		if err := x.segment(places[:n]); err != nil {
			return err
		}
		places = places[n:]
	}
	return nil
}

// segment exports a segment's record, and those of its keyframes and deltas whose locations are
// listed in places.
func (x *changeExporter) segment(places []table.Place) error {
	s, err := x.v.segment(places[0], 0)
	if err != nil {
		return err
	}
	var users []hawser.AgentID
	for _, at := range places {
		users = append(users, x.users[at]...)
	}
	item := &snapshot.Segment{ID: places[0].Segment, Parent: s.parent.Segment, ParentPosition: s.parent.Position, First: s.first, Shared: s.shared}
	if err := x.put(increment.SegmentKey(item.ID), knownUsers(users), item); err != nil {
		return err
	}
	for _, at := range places {
		value, _, err := x.v.Snap.Get(contentKey(nil, at.Segment, at.Position))
		if err != nil {
			return err
		}
		users := knownUsers(x.users[at])
		one := exporter{v: x.v, emit: func(item snapshot.Item) error {
			if part, ok := item.(*snapshot.Part); ok {
				return x.put(increment.PartKey(at.Segment, at.Position, part.Index), users, item)
			}
			return x.put(increment.ContentKey(at.Segment, at.Position), users, item)
		}}
		if err := one.content(at, value); err != nil {
			return err
		}
	}
	return nil
}

// knownUsers removes duplicates from users, a list of the agents that need a record of the
// increment. It returns nil if the list contains a zero ID, which stands for unknown agents.
func knownUsers(users []hawser.AgentID) []hawser.AgentID {
	if slices.Contains(users, hawser.AgentID{}) {
		return nil
	}
	slices.SortFunc(users, compareAgents)
	return slices.Compact(users)
}
