// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// Owner is an agent whose journal may have changed.
type Owner struct {
	Agent   hawser.AgentID
	Journal uint64
	// IsComplete is set if the increment must contain all effects that the agent can read, including
	// inherited effects.
	IsComplete bool
}

// changedJournal describes the part of a journal that an increment contains.
type changedJournal struct {
	// owner is the agent that the journal belongs to. It is zero if that agent is deleted or has
	// not used the journal.
	owner hawser.AgentID
	// ids contains the IDs of the effects that have changed.
	ids map[string]bool
	// readers lists the agents for which the increment must also contain effects that have not
	// changed.
	readers []reader
}

// reader is an agent that needs some effects of a journal in the increment: those whose sequence
// numbers are less than the field below.
type reader struct {
	agent hawser.AgentID
	below uint64
}

// ExportChanged exports the journals and effects at the given keys for an increment. owners must
// include every agent that has changed its journal.
func (c Journals) ExportChanged(keys []string, owners []Owner, put increment.Put) error {
	journals := map[uint64]*changedJournal{}
	of := func(number uint64) *changedJournal {
		if journals[number] == nil {
			journals[number] = &changedJournal{ids: map[string]bool{}}
		}
		return journals[number]
	}
	prefixLen := len(journalKey(0))
	for _, key := range keys {
		if len(key) < prefixLen {
			continue
		}
		j := of(binary.BigEndian.Uint64([]byte(key[1:prefixLen])))
		if rest := key[prefixLen:]; rest != "" && (rest[0] == journalEffect || rest[0] == journalResult) {
			j.ids[rest[1:]] = true
		}
	}
	for _, o := range owners {
		if j := journals[o.Journal]; j != nil {
			j.owner = o.Agent
		}
		if !o.IsComplete {
			continue
		}
		links, err := c.links(o.Journal, 0)
		if err != nil {
			return err
		}
		for _, l := range links {
			j := of(l.number)
			j.readers = append(j.readers, reader{o.Agent, l.below})
		}
	}
	for _, number := range slices.Sorted(maps.Keys(journals)) {
		if err := c.exportChangedJournal(number, journals[number], put); err != nil {
			return err
		}
	}
	return nil
}

func (c Journals) exportChangedJournal(number uint64, changed *changedJournal, put increment.Put) error {
	if value, err := c.Get(journalKey(number)); err != nil || value == nil {
		return err // export nothing for a removed journal: no agent refers to it, so a restore ignores its earlier records
	}
	j, err := c.journal(number)
	if err != nil {
		return err
	}
	if err := put(increment.JournalKey(number), nil, j.item(number, hawser.AgentID{})); err != nil {
		return err
	}
	ids := slices.Collect(maps.Keys(changed.ids))
	if len(changed.readers) > 0 {
		lower := effectKey(number, journalEffect, "")
		if err := c.Scan(lower, table.KeyAfter(lower), func(key, _ []byte) (bool, error) {
			ids = append(ids, string(key[len(lower):]))
			return true, nil
		}); err != nil {
			return err
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if err := c.exportChangedEffect(number, j, changed, id, put); err != nil {
			return err
		}
	}
	return nil
}

func (c Journals) exportChangedEffect(number uint64, j *journalRecord, changed *changedJournal, id string, put increment.Put) error {
	e, err := c.effect(number, id)
	if err != nil {
		return err
	}
	if e == nil {
		return put(increment.EffectKey(number, id), nil)
	}
	users, isNeeded := changed.usersOf(j, id, e)
	if !isNeeded {
		return nil
	}
	var items []snapshot.Item
	x := exporter{c: c, yield: func(item snapshot.Item) error {
		items = append(items, item)
		return nil
	}}
	if err := x.effect(number, id); err != nil {
		return err
	}
	return put(increment.EffectKey(number, id), users, items...)
}

// usersOf returns the agents for which the increment must contain effect e, and reports whether any
// agent needs e. If e has changed after an earlier fork inherited it, those agents are unknown, so
// the list is empty although e is needed.
func (c *changedJournal) usersOf(j *journalRecord, id string, e *effectRecord) (users []hawser.AgentID, isNeeded bool) {
	inheriting := uint64(0)
	for _, r := range c.readers {
		if e.sequence < r.below {
			users = append(users, r.agent)
		}
		if r.agent != c.owner {
			inheriting++
		}
	}
	if c.ids[id] && e.sequence < j.shared && j.children > inheriting {
		return nil, true
	}
	if c.ids[id] && !c.owner.IsZero() && !slices.Contains(users, c.owner) {
		users = append(users, c.owner)
	}
	return users, len(users) > 0
}
