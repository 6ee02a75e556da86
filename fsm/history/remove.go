// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxRemove limits how many versions one [Remove] may list. It is frozen at [table.Level2].
const maxRemove = 512

// Remove atomically removes the listed versions of an agent. It ignores versions that were already
// removed, so that a retry is harmless.
type Remove struct {
	Agent hawser.AgentID
	// Numbers lists at most 512 version numbers in ascending order.
	Numbers []uint64
}

// Fields implements [table.Record].
func (r *Remove) Fields(f *table.Fields) {
	f.Agent(&r.Agent)
	for i := range table.Items(f, 1, &r.Numbers) {
		f.Uint(&r.Numbers[i])
	}
}

// Note implements [audit.Noted].
func (r *Remove) Note() *audit.Note {
	return &audit.Note{Action: "remove versions", Subject: r.Agent, Versions: ranges(r.Numbers)}
}

// Apply removes versions as [Prune] does.
func (r *Remove) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if err := r.check(); err != nil {
		return c.Refuse(err)
	}
	exists := make([]*table.VersionRecord, 0, len(r.Numbers))
	for _, number := range r.Numbers {
		rec, refusal, err := c.version(r.Agent, number)
		switch {
		case err != nil:
			return table.Result{}, err
		case errors.Is(refusal, hawser.ErrVersionGone):
			continue
		case refusal != nil:
			return c.Refuse(refusal)
		}
		a, err := c.Agent(r.Agent)
		if err != nil {
			return table.Result{}, err
		}
		if refusal := checkRemovable(a, rec); refusal != nil {
			return c.Refuse(refusal)
		}
		exists = append(exists, rec)
	}
	return c.remove(r.Agent, exists)
}

func (r *Remove) check() error {
	if !table.ValidAgent(r.Agent) || len(r.Numbers) == 0 {
		return table.Invalid("remove", "no version specified")
	}
	if len(r.Numbers) > maxRemove {
		return table.Invalid("remove", fmt.Sprintf("more than %d versions", maxRemove))
	}
	last := uint64(0)
	for _, number := range r.Numbers {
		if number <= last {
			return table.Invalid("remove", "the versions are not in ascending order")
		}
		last = number
	}
	return nil
}

// checkRemovable returns an error if a version is the head, is pinned or is in a cut.
func checkRemovable(a *table.Agent, rec *table.VersionRecord) error {
	var msg string
	switch {
	case rec.Number == a.Live:
		msg = "this is the newest version; save or roll back first (hawser state rollback), or delete the agent (hawser agent delete)"
	case rec.Pinned:
		msg = "the version is pinned; unpin it first (hawser state pin --remove)"
	case rec.Cuts > 0:
		msg = "the version is part of a cut; delete the cut first (hawser cut list, hawser cut delete)"
	default:
		return nil
	}
	return &hawser.Error{Code: hawser.CodeRefused, Op: "remove", Key: fmt.Sprintf("%s@%d", a.ID, rec.Number), Msg: msg}
}

// remove removes versions that have passed checkRemovable.
func (c Histories) remove(id hawser.AgentID, versions []*table.VersionRecord) (table.Result, error) {
	if len(versions) == 0 {
		return c.Result(), nil
	}
	a, err := c.Agent(id)
	if err != nil {
		return table.Result{}, err
	}
	var gone []uint64
	for _, rec := range versions {
		if gone, err = c.prune(a, rec.Number, rec.Number, gone); err != nil {
			return table.Result{}, err
		}
	}
	for _, rec := range versions {
		if err := c.markErased(hawser.VersionRef{Agent: id, Number: rec.Number}, rec.Place()); err != nil {
			return table.Result{}, err
		}
	}
	c.Revise()
	head, err := c.Record(id, a.Live)
	if err != nil || head == nil {
		return table.Result{}, table.DamagedOr(err, "record", id, a.Live)
	}
	if head.State == hawser.VersionBad {
		// Invalidate Prune commands that were planned before this removal, because they might now
		// remove the only restorable versions.
		c.State.Retention = c.State.Revision
	}
	c.prunedEvents(id, gone)
	res := c.Result()
	res.Pruned = uint64(len(gone))
	return res, nil
}

// ranges converts a list of ascending numbers to ranges of consecutive numbers.
func ranges(numbers []uint64) (list []audit.Range) {
	for _, n := range numbers {
		if last := len(list) - 1; last >= 0 && list[last].Last+1 == n {
			list[last].Last = n
			continue
		}
		list = append(list, audit.Range{First: n, Last: n})
	}
	return list
}
