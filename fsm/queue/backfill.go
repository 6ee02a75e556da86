// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"bytes"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

const (
	// maxBackfill is the max number of agents in one [Backfill]. It is frozen at [table.Level4].
	maxBackfill = 256
	// backfillScan is the max number of agents that one [Index.NextBackfill] checks.
	backfillScan = 2048
)

// backfillRecord is the stored progress of reindexing the agents under one prefix.
type backfillRecord struct {
	// serial identifies this run of the reindexing. It changes when the reindexing restarts.
	serial uint64
	// after is the last agent that the reindexing has checked, or zero if it has checked none.
	after hawser.AgentID
}

// Fields implements [table.Record].
func (b *backfillRecord) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&b.serial)
	f.Agent(&b.after)
}

func backfillKey(scope hawser.AgentID) []byte {
	return append(keyOf(familyBackfill, scope.Namespace), scope.Name...)
}

// StartBackfill schedules the reindexing of the agents under the prefix scope, because their
// entries in the index of due agents may be outdated. The zero scope selects all agents.
func (x Index) StartBackfill(scope hawser.AgentID) error {
	if x.State.Level < table.Level4 || x.State.Agents == 0 {
		return nil
	}
	var c counters
	if _, err := x.load(keyOf(familyCounters), &c); err != nil {
		return err
	}
	c.backfills++
	x.Put(keyOf(familyCounters), table.Encode(nil, &c))
	x.Put(backfillKey(scope), table.Encode(nil, &backfillRecord{serial: c.backfills}))
	return nil
}

// Backfill is one step of reindexing existing agents, for example after an upgrade. It recomputes
// the entries of the listed agents in the index of due agents, and records how far the reindexing
// has got. It is idempotent, and does not change the revision.
type Backfill struct {
	Agents []hawser.AgentID
	// Scope, the prefix that is being reindexed, and Serial identify the pending backfill. After is
	// the last agent that the leader has checked, or zero if the backfill is complete.
	Scope  hawser.AgentID
	Serial uint64
	After  hawser.AgentID
}

// Fields implements [table.Record].
func (b *Backfill) Fields(f *table.Fields) {
	for i := range table.Items(f, 2, &b.Agents) {
		f.Agent(&b.Agents[i])
	}
	f.Agent(&b.Scope)
	f.Uint(&b.Serial)
	f.Agent(&b.After)
}

// Apply implements fsm.Command.
func (b *Backfill) Apply(tx *table.Tx) (table.Result, error) {
	x := Index{Tx: tx}
	if len(b.Agents) > maxBackfill {
		return tx.Refuse(table.Invalid("backfill", "too many agents"))
	}
	for _, id := range b.Agents {
		if table.ValidAgent(id) {
			tx.Touch(table.Touched{ID: id})
		}
	}
	var rec backfillRecord
	key := backfillKey(b.Scope)
	found, err := x.load(key, &rec)
	switch {
	case !found || rec.serial != b.Serial:
	case b.After.IsZero():
		x.Drop(key)
	default:
		x.Put(key, table.Encode(nil, &backfillRecord{b.Serial, b.After}))
	}
	return tx.Result(), err
}

// PendingBackfills returns up to limit prefixes whose agents are waiting to be reindexed. x must
// read from a view.
func (x Index) PendingBackfills(limit int) (scopes []hawser.AgentID, err error) {
	list := keyOf(familyBackfill)
	err = x.Scan(list, table.KeyAfter(list), func(key, _ []byte) (bool, error) {
		namespace, prefix, _ := bytes.Cut(key[len(list):], []byte{0})
		scopes = append(scopes, hawser.AgentID{Namespace: string(namespace), Name: string(prefix)})
		return len(scopes) < limit, nil
	})
	return scopes, err
}

// NextBackfill returns the command for the next step of reindexing the agents under scope, or nil
// if no such reindexing is pending. x must read from a view, and must not be used afterwards.
func (x Index) NextBackfill(scope hawser.AgentID) (b *Backfill, err error) {
	var rec backfillRecord
	if found, err := x.load(backfillKey(scope), &rec); !found {
		return b, err
	}
	ids, err := x.agentsAfter(scope, rec.after)
	if err != nil {
		return nil, err
	}
	b = &Backfill{Scope: scope, Serial: rec.serial}
	for i, id := range ids {
		changed, err := x.refresh(id, nil)
		if err != nil {
			return nil, err
		}
		if changed {
			b.Agents = append(b.Agents, id)
		}
		if len(b.Agents) == maxBackfill || i == backfillScan-1 {
			b.After = id
			break
		}
	}
	return b, nil
}

// agentsAfter lists up to backfillScan agents that have a version, are under the prefix scope, and
// sort after the agent after.
func (x Index) agentsAfter(scope, after hawser.AgentID) (ids []hawser.AgentID, err error) {
	scan := func(lower, upper []byte) error {
		return x.Scan(lower, upper, func(key, _ []byte) (bool, error) {
			id, ok := table.SplitAgentKey(key)
			if !ok {
				return false, table.DamagedKey("agent", id, 0)
			}
			ids = append(ids, id)
			return len(ids) < backfillScan, nil
		})
	}
	if scope.IsZero() {
		err = scan(append(table.AgentKey(nil, table.PrefixAgent, after), 0), []byte{table.PrefixAgent + 1})
		return ids, err
	}
	s, err := table.Select(scope.Namespace, scope.Name)
	if err != nil {
		return nil, err
	}
	err = s.Each(after.Name, func(name string) []byte {
		return table.AgentKey(nil, table.PrefixAgent, hawser.AgentID{Namespace: scope.Namespace, Name: name})
	}, scan)
	return ids, err
}
