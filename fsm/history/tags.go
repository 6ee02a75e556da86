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
	if s.Tags != nil {
		return *s.Tags, nil
	}
	return tag.Of(c.Tx, a.ID, &a.AgentRecord)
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

// importTags indexes agent a if rec is its newest version. Below [table.Level5], it turns the tags
// back into the archive's label, which the members of earlier releases store.
func (c Histories) importTags(a *table.Agent, rec *table.VersionRecord) error {
	if c.State.Level < table.Level5 {
		rec.Labels, rec.Tags = codec.PackTags(rec.Labels, rec.Tags), table.Tags{}
	}
	if rec.Number != a.Live {
		return nil
	}
	return tag.Set(c.Tx, a, rec.Tags)
}
