// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxTombstones limits the agents in one [PruneTombstones]. It is frozen at [table.Level1].
const maxTombstones = 512

// PruneTombstones removes the tombstones of agents that were deleted before the time Before, in
// Unix nanoseconds of machine time. New agents in the same namespace then start with higher version
// numbers than the removed agents had. The command skips agents that were deleted later, or whose
// versions have not been reclaimed yet. An agent that was claimed but never saved may have
// messages, which are deleted first.
type PruneTombstones struct {
	Agents []hawser.AgentID
	Before int64
}

// Fields implements [table.Record].
func (p *PruneTombstones) Fields(f *table.Fields) {
	for i := range table.Items(f, 2, &p.Agents) {
		f.Agent(&p.Agents[i])
	}
	f.Int63(&p.Before)
}

// Apply removes tombstones. The revision does not change, because neither a deleted agent nor a
// forgotten one has a version. The revision does change if Apply deletes messages.
func (p *PruneTombstones) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if len(p.Agents) > maxTombstones {
		return c.Refuse(table.Invalid("prune tombs", fmt.Sprintf("more than %d agents", maxTombstones)))
	}
	if c.State.RetentionPaused {
		return c.Refuse(pausedError("prune tombs"))
	}
	res := c.Result()
	for _, id := range p.Agents {
		if !table.ValidAgent(id) {
			return c.Refuse(table.Invalid("prune tombs", "invalid agent name"))
		}
	}
	for _, id := range p.Agents {
		a, err := c.Agent(id)
		if err != nil {
			return table.Result{}, err
		}
		if !a.IsTombstone() || !a.Removable(p.Before) {
			continue
		}
		messages, garbage, err := c.Inboxes.Left(id)
		switch {
		case err != nil:
			return table.Result{}, err
		case messages:
			c.Revise()
			err = c.Inboxes.Empty(id)
		case !garbage:
			err = c.dropTombstone(a)
			res.Pruned++
		}
		if err != nil {
			return table.Result{}, err
		}
	}
	res.Revision = hawser.Revision(c.State.Revision)
	return res, nil
}

func (c Histories) dropTombstone(a *table.Agent) error {
	recs, err := c.Records(a.ID, a.Head-min(a.Head, dedupWindow)+1, a.Head)
	if err != nil {
		return err
	}
	for _, rec := range recs {
		if rec != nil {
			c.DropRecord(a.ID, rec.Number)
		}
	}
	if err := c.Journals.Leave(a); err != nil {
		return err
	}
	if err := c.Inboxes.Forget(a.ID); err != nil {
		return err
	}
	if err := c.forgetPurge(a.ID); err != nil {
		return err
	}
	return c.DropAgent(a)
}

func (v *View) floor(namespace string) (table.FloorRecord, error) {
	value, _, err := v.Snap.Get(table.FloorKey(namespace))
	if err != nil {
		return table.FloorRecord{}, err
	}
	return table.NamedFloor(namespace, value)
}

// Tombstones lists up to limit agents that were deleted before the given cluster time and whose versions
// are reclaimed. A limit of 0 means hawser.DefaultPage, and the maximum is hawser.MaxPage. It may
// scan all deleted agents. The leader proposes [PruneTombstones] for them, 512 at a time. It omits an
// agent with an unresolved effect, which would otherwise be forgotten and run again.
func (v *View) Tombstones(before time.Time, limit int) ([]hawser.AgentID, error) {
	it, err := v.Snap.Iter([]byte{table.PrefixTombstone}, []byte{table.PrefixTombstone + 1})
	if err != nil {
		return nil, err
	}
	limit = table.Page(limit)
	journals := Of(v.Tx()).Journals
	var ids []hawser.AgentID
	for err == nil && len(ids) < limit && it.Next() {
		var rec table.AgentRecord
		id, ok := table.SplitAgentKey(it.Key())
		if err = table.Decode(it.Value(), &rec); err != nil || !ok || rec.Live != 0 {
			err = table.DamagedKey("agent", id, 0)
		} else if rec.Removable(before.UnixNano()) {
			var isUnknown bool
			if isUnknown, err = journals.HasAsking(&rec); !isUnknown {
				ids = append(ids, id)
			}
		}
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, err
	}
	return ids, nil
}
