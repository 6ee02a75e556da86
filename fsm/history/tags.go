// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/tag"
	"github.com/hawserdb/hawser/internal/codec"
)

// tagsAfter returns the tags that agent a has after the save.
func (s *Save) tagsAfter(c Histories, a *table.Agent) (table.Tags, error) {
	current, err := tag.Of(c.Tx, a.ID, &a.AgentRecord)
	switch {
	case err != nil || s.Tags == nil:
		return current, err
	case s.RestoresTags:
		return s.Tags.RestoredOver(current), nil
	}
	return s.Tags.SavedOver(current), nil
}

func (s *Save) hasValidTags() bool {
	if s.Tags == nil {
		return !s.RestoresTags
	}
	return s.Tags.IsValid() && (s.RestoresTags || len(s.Tags.Lost) == 0)
}

// addFirstTags gives rec, the first version of agent a, the tags that a message has left for it, unless rec
// has its own. It reports whether it has changed rec.
func (c Histories) addFirstTags(a *table.Agent, rec *table.VersionRecord) (bool, error) {
	if c.State.Level < table.Level11 {
		return false, nil
	}
	tags, err := c.Inboxes.TakeFirstTags(a.ID)
	if err != nil || len(tags) == 0 || !rec.Tags.IsEmpty() {
		return false, err
	}
	first := table.Tags{List: tags}
	rec.Tags = first.SavedOver(rec.Tags)
	return true, nil
}

// currentTags returns the tags of an agent's newest version.
func (c Histories) currentTags(id hawser.AgentID) (table.Tags, error) {
	a, err := c.Agent(id)
	if err != nil {
		return table.Tags{}, err
	}
	return tag.Of(c.Tx, id, &a.AgentRecord)
}

// unindex removes agent a and its deleted predecessors in g from the index of tags. It returns the
// tags of the newest of these agents.
func (c Histories) unindex(a *table.Agent, g *trashRecord) (table.Tags, error) {
	newest := &a.AgentRecord
	if a.Live == 0 {
		newest = &g.agents[len(g.agents)-1]
	}
	tags, err := tag.Of(c.Tx, a.ID, newest)
	if err == nil {
		err = tag.RemoveDeleted(c.Tx, a.ID, g.agents)
	}
	if err == nil {
		err = tag.Set(c.Tx, a, table.Tags{})
	}
	return tags, err
}

// importTags indexes agent a if rec is its newest version.
//
// Below [table.Level5], only a leader of an earlier release proposes a version with tags; later leaders
// refuse the import. That leader stores the archive's label, so this replica must do the same.
// That also applies to lost tags below [table.Level11].
func (c Histories) importTags(a *table.Agent, rec *table.VersionRecord) error {
	if c.State.Level < table.Level5 {
		rec.Labels, rec.Tags = codec.PackTags(rec.Labels, rec.Tags), table.Tags{}
	}
	if c.State.Level < table.Level11 {
		rec.Labels, rec.Tags.Lost = codec.PackTags(rec.Labels, table.Tags{Lost: rec.Tags.Lost}), nil
	}
	if rec.Number != a.Live {
		return nil
	}
	return tag.Set(c.Tx, a, rec.Tags)
}

// DeletedWithTags describes a deleted agent that a query for tags has found. Recreated is set if a
// newer agent has the name, and is either live, or deleted and without the tags.
func (v *View) DeletedWithTags(id hawser.AgentID, tags []string) (hawser.DeletedAgent, error) {
	var g trashRecord
	value, _, err := v.Snap.Get(trashKey(id))
	if err != nil || table.Decode(value, &g) != nil {
		return hawser.DeletedAgent{}, table.DamagedOr(err, "trash record", id, 0)
	}
	newest, err := v.chain(id, g.agents[len(g.agents)-1].Live)
	if err != nil {
		return hawser.DeletedAgent{}, err
	}
	now, err := v.agentOrFloor(id)
	deleted := g.summary(id)
	deleted.Recreated = now.Live != 0 || len(codec.Without(tags, tag.Terms(newest.Tags))) > 0
	return deleted, err
}
