// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/tag"
)

// A deleted agent that can be undeleted has a trash record. While that record exists, [Reclaim]
// keeps the agent's versions. The trash was added in [table.Level2].

const (
	// maxEmptyTrash limits the agents in one [EmptyTrash]. It is frozen at [table.Level2].
	maxEmptyTrash = 512
	// maxTrashedPerName limits the deletes of one name that can be undone. It is frozen at [table.Level3].
	maxTrashedPerName = 8
	// maxTrashedPerName7 replaces maxTrashedPerName from [table.Level7] on.
	maxTrashedPerName7 = 256
	// spareTime is the time for which retention spares undeleted versions. It is at least the time
	// that they had left in the trash, and is part of [table.Level7].
	spareTime = 7 * 24 * time.Hour
)

// reasonUndeleted is the reason in the event for an undeleted agent.
const reasonUndeleted = "undeleted"

// trashRecord holds the deleted agents that share one name and can still be undeleted.
type trashRecord struct {
	// agents holds one record for each time that an agent with this name was deleted, oldest first.
	// Each is the agent's record as it was before the delete, with the time of the delete added.
	agents []table.AgentRecord
	// isSafe is set if the record was written at [table.Level3] or later. An older record holds
	// only one deleted agent, and saves of a new agent with the same name may have dropped some of
	// the deleted agent's versions.
	isSafe bool
}

// Fields implements [table.Record].
func (g *trashRecord) Fields(f *table.Fields) {
	if f.Decoding() {
		g.agents = make([]table.AgentRecord, 1)
	}
	g.agents[0].Fields(f)
	if !f.More(g.isSafe) {
		return
	}
	later := g.agents[1:]
	for i := range table.Items(f, 1, &later) {
		later[i].Fields(f)
	}
	if f.Decoding() {
		g.agents, g.isSafe = append(g.agents, later...), true
	}
}

// joined returns the record of the newest deleted agent, with the range of versions of all deleted agents.
func (g *trashRecord) joined() table.AgentRecord {
	a := g.agents[len(g.agents)-1]
	a.Floor, a.Oldest = g.agents[0].Floor, g.agents[0].Oldest
	return a
}

// Undelete restores all deleted agents with a name, as one history. From [table.Level3] on, their
// versions are placed before those of a new agent with that name. Undelete succeeds for a live
// agent with nothing in the trash, so that a retry is harmless.
type Undelete struct{ Agent hawser.AgentID }

// Fields implements [table.Record].
func (u *Undelete) Fields(f *table.Fields) { f.Agent(&u.Agent) }

// Note implements [audit.Noted].
func (u *Undelete) Note() *audit.Note {
	return &audit.Note{Action: "undelete agent", Subject: u.Agent}
}

// Apply makes the deleted versions visible again. It does so by lowering the agent's Floor, the
// version number up to which versions count as deleted, to its value before the delete. The version
// numbers that the deletes used up are not reused.
func (u *Undelete) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if !table.ValidAgent(u.Agent) {
		return c.Refuse(table.Invalid("undelete", "invalid agent name"))
	}
	a, err := c.Agent(u.Agent)
	if err != nil {
		return table.Result{}, err
	}
	g, err := c.trash(u.Agent)
	if err != nil {
		return table.Result{}, err
	}
	switch {
	case g == nil && a.Live == 0:
		return c.Refuse(table.NotFound("undelete", u.Agent, "there is no such agent, and no deleted agent with this name can be recovered"))
	case g == nil:
		return c.undeleteResult(a)
	case !g.isSafe && (a.Live != 0 || a.Head != g.agents[0].Head+1):
		return c.Refuse(&hawser.Error{
			Code: hawser.CodeRefused, Op: "undelete", Key: u.Agent.String(),
			Msg: "a new agent has this name, and the old agent was deleted before the upgrade was finished; restore the old agent from an archive",
		})
	}
	if refusal, err := c.checkLock(a); err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	copied, refusal, err := c.journalsToCopy(g, a)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	c.Revise()
	if err := c.copyJournals(g, a, copied); err != nil {
		return table.Result{}, err
	}
	if c.State.Level >= table.Level7 {
		a.SparedUpTo, a.SparedUntil = g.agents[len(g.agents)-1].Live, c.State.Time+int64(spareTime)
	}
	isBack := a.Live == 0
	if err := c.reviveStep(g, a); err != nil {
		return table.Result{}, err
	}
	if err := c.prependAll(g, a); err != nil {
		return table.Result{}, err
	}
	c.Drop(trashKey(u.Agent))
	a.Stubs, a.Changed = a.Head, true
	c.Touch(table.Touched{ID: a.ID})
	if err := c.Account(a); err != nil {
		return table.Result{}, err
	}
	if isBack {
		c.State.Agents++
		c.Emit(hawser.Event{Kind: hawser.EventVersionSaved, Name: a.ID, Number: a.Live, Reason: reasonUndeleted})
		if err := stream.MarkLost(tx, a); err != nil {
			return table.Result{}, err
		}
	}
	return c.undeleteResult(a)
}

// journalsToCopy returns the journals in g, newest first, if the journal of a cannot inherit them.
func (c Histories) journalsToCopy(g *trashRecord, a *table.Agent) (sources []effect.Source, refusal, err error) {
	if c.State.Level < table.Level7 {
		return nil, nil, nil
	}
	sources = []effect.Source{{Journal: a.Journal}}
	for _, was := range slices.Backward(g.agents) {
		sources = append(sources, effect.Source{Journal: was.Journal, Version: was.Live})
	}
	if can, err := c.Journals.CanChain(sources); err != nil || can {
		return nil, nil, err
	}
	refusal, err = c.Journals.CheckCopy("undelete", a.ID, sources[1:], "restore the agent from an archive under another name")
	return sources[1:], refusal, err
}

// copyJournals copies the result of [Histories.journalsToCopy], and releases the originals.
func (c Histories) copyJournals(g *trashRecord, a *table.Agent, sources []effect.Source) error {
	if sources == nil {
		return nil
	}
	err := c.Journals.Copy(a, sources)
	for i := 0; err == nil && i < len(g.agents); i++ {
		err = c.releaseJournal(&g.agents[i])
		g.agents[i].Journal = 0
	}
	return err
}

// reviveStep returns the commits of the newest deleted agent to a, unless a new agent has the name. It
// releases the commits of the other deleted agents.
func (c Histories) reviveStep(g *trashRecord, a *table.Agent) error {
	ended := g.agents
	if a.Live == 0 {
		newest := len(ended) - 1
		if err := c.Steps.Revive(a, ended[newest].Steps); err != nil {
			return err
		}
		ended = ended[:newest]
	}
	for i := range ended {
		if err := c.Steps.Release(a.ID, ended[i].Steps); err != nil {
			return err
		}
	}
	return nil
}

// prependAll adds the deleted agents in g to the start of the history of agent a.
func (c Histories) prependAll(g *trashRecord, a *table.Agent) error {
	tags, err := c.unindex(a, g) // the creation time changes, and with it the default order
	earlier := &g.agents[0]
	for i := 1; i < len(g.agents) && err == nil; i++ {
		err = c.prepend(earlier, &g.agents[i])
		earlier = &g.agents[i]
	}
	if err == nil {
		err = c.prepend(earlier, &a.AgentRecord)
	}
	if err != nil {
		return err
	}
	return tag.Set(c.Tx, a, tags)
}

// prepend adds the versions and effects of earlier, a deleted agent with the same name, to the
// start of the history of agent a.
func (c Histories) prepend(earlier, a *table.AgentRecord) error {
	a.Live = max(a.Live, earlier.Live)
	a.Versions, a.Stored, a.Pins = a.Versions+earlier.Versions, a.Stored+earlier.Stored, a.Pins+earlier.Pins
	a.Floor, a.Oldest, a.Created = earlier.Floor, earlier.Oldest, earlier.Created
	if a.Journal == 0 {
		a.Journal = earlier.Journal
		return nil
	}
	if c.State.Level >= table.Level3 {
		if err := c.Journals.Adopt(a.Journal, earlier); err != nil {
			return err
		}
	}
	return c.releaseJournal(earlier)
}

// undeleteResult returns the result of an Undelete, which describes the head version of the now
// live agent a.
func (c Histories) undeleteResult(a *table.Agent) (table.Result, error) {
	rec, err := c.Record(a.ID, a.Live)
	if err != nil || rec == nil {
		return table.Result{}, table.DamagedOr(err, "record", a.ID, a.Live)
	}
	res := c.Result()
	res.Version, res.Number = rec.Version(a.ID), a.Live
	return res, nil
}

// EmptyTrash removes from the trash the agents that were deleted before Before, in Unix nanoseconds of
// machine time. [Reclaim] then frees their data.
type EmptyTrash struct {
	Agents []hawser.AgentID
	Before int64
}

// Fields implements [table.Record].
func (b *EmptyTrash) Fields(f *table.Fields) {
	for i := range table.Items(f, 2, &b.Agents) {
		f.Agent(&b.Agents[i])
	}
	f.Int63(&b.Before)
}

// Apply removes the agents from the trash. It does not change the revision.
func (b *EmptyTrash) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if len(b.Agents) > maxEmptyTrash {
		return c.Refuse(table.Invalid("bury", fmt.Sprintf("more than %d agents", maxEmptyTrash)))
	}
	for _, id := range b.Agents {
		if !table.ValidAgent(id) {
			return c.Refuse(table.Invalid("bury", "invalid agent name"))
		}
	}
	for _, id := range b.Agents {
		g, err := c.trash(id)
		if err != nil {
			return table.Result{}, err
		}
		if g == nil {
			continue
		}
		old := 0
		for old < len(g.agents) && g.agents[old].Deleted < b.Before {
			old++
		}
		if err := c.dropFromTrash(id, g, old); err != nil {
			return table.Result{}, err
		}
	}
	return c.Result(), nil
}

// moveToTrash adds an agent that is about to be deleted to the trash. The trash record takes over its
// journal and the transactions of its step.
func (c Histories) moveToTrash(a *table.Agent) error {
	limit := maxTrashedPerName
	if c.State.Level >= table.Level7 {
		limit = maxTrashedPerName7
	}
	g, err := c.trash(a.ID)
	switch {
	case err != nil:
	case g == nil:
		g = &trashRecord{}
	case !g.isSafe || len(g.agents) == limit:
		err = c.dropFromTrash(a.ID, g, 1)
	}
	if err != nil {
		return err
	}
	was := a.AgentRecord
	was.Deleted = c.State.Time
	g.agents, g.isSafe = append(g.agents, was), c.State.Level >= table.Level3
	c.Put(trashKey(a.ID), table.Encode(nil, g))
	a.Journal = 0
	if err := c.Steps.Trash(a); err != nil {
		return err
	}
	return tag.AddDeleted(c.Tx, a.ID, &was)
}

// dropFromTrash removes the n oldest agents from trash record g, and deletes the record if it becomes empty.
func (c Histories) dropFromTrash(id hawser.AgentID, g *trashRecord, n int) error {
	if n == 0 {
		return nil
	}
	gone := g.agents[:n]
	if g.agents = g.agents[n:]; len(g.agents) == 0 {
		c.Drop(trashKey(id))
	} else {
		c.Put(trashKey(id), table.Encode(nil, g))
	}
	c.MarkGarbage(id, true)
	for i := range gone {
		if err := c.releaseJournal(&gone[i]); err != nil {
			return err
		}
		if err := c.Steps.Release(id, gone[i].Steps); err != nil {
			return err
		}
	}
	return tag.RemoveDeleted(c.Tx, id, gone)
}

// emptyTrash removes all agents with the given name from the trash.
func (c Histories) emptyTrash(id hawser.AgentID) error {
	g, err := c.trash(id)
	if err != nil || g == nil {
		return err
	}
	return c.dropFromTrash(id, g, len(g.agents))
}

// releaseJournal releases the journal of an agent that can no longer be undeleted.
func (c Histories) releaseJournal(was *table.AgentRecord) error {
	return c.Journals.Leave(&table.Agent{AgentRecord: *was})
}

// Reclaimable returns the version number up to which an agent's deleted versions can be freed,
// because they can no longer be undeleted.
func (c Histories) Reclaimable(a *table.Agent) (uint64, error) {
	g, err := c.trash(a.ID)
	if err != nil || g == nil {
		return a.Floor, err
	}
	return g.agents[0].Floor, nil
}

func trashKey(id hawser.AgentID) []byte { return table.AgentKey(nil, table.PrefixTrash, id) }

// trash returns the trash record of a name, or nil if nothing can be undeleted.
func (c Histories) trash(id hawser.AgentID) (*trashRecord, error) {
	if c.State.Level < table.Level2 {
		return nil, nil //nolint:nilnil // nil means no record, as documented
	}
	value, err := c.Get(trashKey(id))
	if err != nil || value == nil {
		return nil, err
	}
	g, err := table.Parse[trashRecord](value)
	if err != nil || slices.ContainsFunc(g.agents, func(was table.AgentRecord) bool { return was.Live == 0 }) {
		return nil, table.DamagedKey("grave", id, 0)
	}
	return g, nil
}

// Trashed lists up to limit agents in the trash that were deleted before the given cluster time. A
// limit of 0 means hawser.DefaultPage, and the maximum is hawser.MaxPage. The leader proposes
// [EmptyTrash] for them, 512 at a time.
func (v *View) Trashed(before time.Time, limit int) ([]hawser.AgentID, error) {
	it, err := v.Snap.Iter([]byte{table.PrefixTrash}, []byte{table.PrefixTrash + 1})
	if err != nil {
		return nil, err
	}
	limit = table.Page(limit)
	var ids []hawser.AgentID
	for err == nil && len(ids) < limit && it.Next() {
		var g trashRecord
		id, ok := table.SplitAgentKey(it.Key())
		if err = table.Decode(it.Value(), &g); err != nil || !ok {
			err = table.DamagedKey("grave", id, 0)
		} else if g.agents[0].Deleted < before.UnixNano() {
			ids = append(ids, id)
		}
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, err
	}
	return ids, nil
}

// DeletedAgents lists the agents that [Undelete] can restore. The arguments are as for
// [View.Agents].
func (v *View) DeletedAgents(namespace, prefix, after string, limit int) (agents []hawser.DeletedAgent, err error) {
	s, err := table.Select(namespace, prefix)
	if err != nil || namespace == "" || after != "" && !table.ValidPart(after) {
		return nil, table.Invalid("deleted agents", "invalid namespace or name")
	}
	limit = table.Page(limit)
	key := func(name string) []byte { return trashKey(hawser.AgentID{Namespace: namespace, Name: name}) }
	var scratch []byte
	err = s.Each(after, key, func(lower, upper []byte) error {
		if len(agents) >= limit {
			return nil
		}
		return v.scan(lower, upper, func(key, value []byte) (bool, error) {
			deleted, err := parseDeleted(key, value)
			if err != nil {
				return false, err
			}
			now, _, err := table.ReadAgent(v.Snap, &scratch, deleted.ID)
			deleted.Recreated = now.Live != 0
			agents = append(agents, deleted)
			return len(agents) < limit, err
		})
	})
	return agents, err
}

// parseDeleted summarizes a stored trash record.
func parseDeleted(key, value []byte) (hawser.DeletedAgent, error) {
	var g trashRecord
	id, ok := table.SplitAgentKey(key)
	if !ok || table.Decode(value, &g) != nil {
		return hawser.DeletedAgent{}, table.DamagedKey("grave", id, 0)
	}
	return g.summary(id), nil
}

func (g *trashRecord) summary(id hawser.AgentID) hawser.DeletedAgent {
	deleted := hawser.DeletedAgent{ID: id}
	for i := range g.agents {
		deleted.Versions += g.agents[i].Versions
		deleted.StoredSize += int64(g.agents[i].Stored)
		deleted.DeletedAt = table.Unix(g.agents[i].Deleted)
	}
	return deleted
}
