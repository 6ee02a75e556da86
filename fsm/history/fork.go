// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
)

// Fork creates Agent, which must have no version, with a copy of one version of Source. Its cost
// does not depend on the size of the state.
type Fork struct {
	Agent   hawser.AgentID
	Request Request
	Source  hawser.AgentID
	// Number is the version of Source to copy. 0 means the head of Source.
	Number   uint64
	Instance string
	// Fence is the token of the caller's claim on the new agent, as in [Save].
	Fence uint64
	// LimitScope, if not empty, is the prefix to which a limit in the copied labels belongs; see
	// [queue.InScope]. It needs [table.Level5].
	LimitScope string
}

// Fields implements [table.Record].
func (q *Fork) Fields(f *table.Fields) {
	f.Agent(&q.Agent)
	q.Request.Fields(f)
	f.Agent(&q.Source)
	f.Uint(&q.Number)
	f.String(&q.Instance)
	f.Uint(&q.Fence)
	if f.More(q.LimitScope != "") {
		f.String(&q.LimitScope)
		f.Check(q.LimitScope != "")
	}
}

// Traits implements fsm.Treated.
func (q *Fork) Traits() table.Traits {
	return table.Traits{New: table.NewName{Op: "fork", ID: q.Agent}}
}

// Apply creates an agent whose first version refers to the content of the source's version. It
// checks, in this order: fields, generation, retry, request expiry, fence, that the agent has no
// version, and the source.
func (q *Fork) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if !table.ValidAgent(q.Agent) || !table.ValidAgent(q.Source) {
		return c.Refuse(table.Invalid("fork", "invalid agent name"))
	}
	none := uint64(0)
	same := func(rec *table.VersionRecord) bool {
		return rec.Origin.Agent == q.Source && (q.Number == 0 || rec.Origin.Number == q.Number)
	}
	a, res, done, err := c.begin(q.Agent, hawser.RequestFork, q.Request, claim.Authority{Fence: q.Fence}, &none, same)
	if done {
		return res, err
	}
	refusal, err := c.Journals.CheckFork(q.Source)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	if refusal, err := quota.Check(c.Tx, "fork", quota.Growth{Agent: a}); err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	rec, refusal, err := q.copySource(c)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	if err := c.share(rec.Place()); err != nil {
		return table.Result{}, err
	}
	rec.Kind, rec.Nonce, rec.Expect, rec.Instance = hawser.RequestFork, q.Request.Nonce, &none, q.Instance
	if err := c.Journals.Inherit(a, q.Source, rec.Origin.Number); err != nil {
		return table.Result{}, err
	}
	if err := c.Inboxes.Inherit(a.ID, q.Source); err != nil {
		return table.Result{}, err
	}
	return c.AddVersion(a, rec, false)
}

// copySource returns the record of the fork's first version. It changes nothing if it refuses.
func (q *Fork) copySource(c Histories) (rec *table.VersionRecord, refusal, err error) {
	if q.LimitScope == "" {
		return c.copyVersion(q.Source, q.Number)
	}
	origin, refusal, err := c.restorable(q.Source, q.Number)
	if err != nil || refusal != nil {
		return nil, refusal, err
	}
	labels, refusal := queue.InScope("fork", q.Agent, origin.Labels, q.LimitScope)
	if refusal != nil {
		return nil, refusal, nil
	}
	if rec, refusal, err = c.copyVersion(q.Source, q.Number); rec != nil {
		rec.Labels = labels
	}
	return rec, refusal, err
}

// share marks the segment that contains location at, and all its ancestors, as shared between
// agents.
func (c Histories) share(at table.Place) error {
	for at.Segment != 0 {
		s, err := c.place(at)
		if err != nil || s.shared {
			return err
		}
		s.shared, s.Changed = true, true
		at = s.parent
	}
	return nil
}

// copyVersion returns the record for a new version that shares the keyframe or delta of an existing
// version, and so needs no storage of its own. It adds a reference to that keyframe or delta.
// The record has the agent's current tags. Number 0 means the head.
func (c Histories) copyVersion(id hawser.AgentID, number uint64) (rec *table.VersionRecord, refusal, err error) {
	origin, refusal, err := c.restorable(id, number)
	if err != nil || refusal != nil {
		return nil, refusal, err
	}
	s, err := c.placeOf(origin)
	if err != nil {
		return nil, nil, err
	}
	tags, err := c.currentTags(id)
	if err != nil {
		return nil, nil, err
	}
	s.refer(origin.Position)
	return &table.VersionRecord{
		SHA: origin.SHA, Size: origin.Size, Segment: origin.Segment, Position: origin.Position,
		ContentType: origin.ContentType, Schema: origin.Schema, Labels: origin.Labels, Tags: tags,
		Origin: hawser.VersionRef{Agent: id, Number: origin.Number},
	}, nil, nil
}

// restorable returns a version that exists and is not marked bad. Number 0 means the head.
func (c Histories) restorable(id hawser.AgentID, number uint64) (rec *table.VersionRecord, refusal, err error) {
	rec, refusal, err = c.version(id, number)
	if rec != nil && rec.State == hawser.VersionBad {
		return nil, badVersion(id, rec), nil
	}
	return rec, refusal, err
}

// version returns an existing version. Number 0 means the head.
func (c Histories) version(id hawser.AgentID, number uint64) (rec *table.VersionRecord, refusal, err error) {
	a, err := c.Agent(id)
	if err != nil {
		return nil, nil, err
	}
	if !a.HasPast() {
		return nil, table.NotFound("agent", id, "there is no such agent"), nil
	}
	return locate(id, a.AgentRecord, number, func(number uint64) (*table.VersionRecord, error) { return c.Record(id, number) })
}

// locate finds a version of an agent that exists or was deleted. Number 0 means the head.
func locate(id hawser.AgentID, a table.AgentRecord, number uint64, read func(uint64) (*table.VersionRecord, error)) (rec *table.VersionRecord, refusal, err error) {
	if number == 0 {
		number = a.Live
	}
	key := func() string { return fmt.Sprintf("%s@%d", id, number) }
	switch {
	case a.Live == 0:
		return nil, table.NotFound("agent", id, "the agent was deleted"), nil
	case number > a.Head:
		return nil, hawser.Errorf(hawser.CodeNotFound, "version", key(), "the newest version is %d", a.Live), nil
	case number <= a.Inherited:
		return nil, hawser.Errorf(hawser.CodeVersionGone, "version", key(), "the agent's version numbers start at %d", a.Inherited+1), nil
	case number <= a.Floor:
		return nil, &hawser.Error{Code: hawser.CodeVersionGone, Op: "version", Key: key(), Msg: "the agent was deleted and created again"}, nil
	}
	rec, err = read(number)
	switch {
	case err != nil:
		return nil, nil, err
	case rec == nil && number+dedupWindow > a.Head && number > a.MissingUpTo: // a number inside the deduplication window must have a record
		return nil, nil, table.DamagedKey("record", id, number)
	case rec == nil || rec.State == hawser.VersionGone:
		return nil, &hawser.Error{Code: hawser.CodeVersionGone, Op: "version", Key: key()}, nil
	}
	return rec, nil, nil
}
