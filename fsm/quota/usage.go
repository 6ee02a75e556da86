// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"errors"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxCounted limits the agents that one command counts. It is frozen at [table.Level2].
const maxCounted = 1_000

// Count continues counting the usage of a namespace that has storage limits. Result.More is set if
// agents remain.
type Count struct{ Namespace string }

// Fields implements [table.Record].
func (c *Count) Fields(f *table.Fields) { f.String(&c.Namespace) }

// Apply adds up to 1,000 more agents to the namespace's usage totals. It changes nothing that a
// user can see.
func (c *Count) Apply(tx *table.Tx) (table.Result, error) {
	value, err := tx.Get(listKey())
	if err != nil {
		return table.Result{}, err
	}
	limited, err := parseList(value)
	if err != nil {
		return table.Result{}, err
	}
	for _, l := range limited {
		if l.Namespace == c.Namespace {
			return count(tx, c.Namespace, l.Limits)
		}
	}
	return tx.Result(), nil
}

// count stores a namespace's limits in its usage record, and adds the next batch of its agents to
// the usage totals.
func count(tx *table.Tx, namespace string, limit hawser.Limits) (table.Result, error) {
	u, err := table.Usages.Get(tx, namespace)
	if err != nil {
		return table.Result{}, err
	}
	res := tx.Result()
	tx.State.Counts = max(tx.State.Counts, 1)
	if !u.Exists() || u.Count != tx.State.Counts {
		u.UsageRecord = table.UsageRecord{Count: tx.State.Counts}
	}
	u.Limits = hawser.Limits{Bytes: limit.Bytes, Agents: limit.Agents, Versions: limit.Versions}
	u.Changed = true
	if !u.Exists() || u.Complete {
		return res, nil
	}
	if err := countMore(tx, u); err != nil {
		return table.Result{}, err
	}
	res.More = !u.Complete
	return res, nil
}

// countMore counts the next agents by name. It uses the pending state of agents that the batch has
// loaded and the stored state of the others, so that the result does not depend on batching.
func countMore(tx *table.Tx, u *table.Usage) error {
	var loaded []*table.Agent
	for _, a := range tx.Seen() {
		if err := tx.Account(a); err != nil { // add the agent's pending changes to the usage totals now, before more agent names count as included in those totals
			return err
		}
		if a.ID.Namespace == u.Namespace && a.ID.Name > u.Upto {
			loaded = append(loaded, a)
		}
	}
	slices.SortFunc(loaded, func(a, b *table.Agent) int { return strings.Compare(a.ID.Name, b.ID.Name) })
	first := table.AgentKey(nil, table.PrefixAgent, hawser.AgentID{Namespace: u.Namespace})
	it, err := tx.Source.Iter(append(table.AgentKey(nil, table.PrefixAgent, hawser.AgentID{Namespace: u.Namespace, Name: u.Upto}), 0), table.KeyAfter(first))
	if err != nil {
		return err
	}
	left := maxCounted
	// The function take adds a live agent to the usage totals. It returns false if this command has
	// already counted maxCounted agents.
	take := func(name string, a *table.AgentRecord) bool {
		if a.Live == 0 {
			return true
		}
		if left == 0 {
			return false
		}
		left--
		u.Add(a)
		u.Upto = name
		return true
	}
	more := true
	for more && err == nil && it.Next() {
		id, ok := table.SplitAgentKey(it.Key())
		if !ok {
			err = table.DamagedKey("agent", id, 0)
			break
		}
		for more && len(loaded) > 0 && loaded[0].ID.Name < id.Name {
			more = take(loaded[0].ID.Name, &loaded[0].AgentRecord)
			loaded = loaded[1:]
		}
		if !more || len(loaded) > 0 && loaded[0].ID.Name == id.Name {
			continue // skip the stored record, because this batch has loaded the agent and its pending state is counted instead
		}
		var rec table.AgentRecord
		if table.Decode(it.Value(), &rec) != nil {
			err = table.DamagedKey("agent", id, 0)
		} else {
			more = take(id.Name, &rec)
		}
	}
	for more && err == nil && len(loaded) > 0 {
		more = take(loaded[0].ID.Name, &loaded[0].AgentRecord)
		loaded = loaded[1:]
	}
	if more {
		u.Complete, u.Upto = true, ""
	}
	return errors.Join(err, it.Close())
}

// Used is the usage of a namespace that has storage limits.
type Used struct {
	Agents, Versions, Bytes uint64
	// Complete is set once all agents are counted and the limits are enforced.
	Complete bool
}

// All returns all limits, those of identities first, and then by name.
func All(src table.Source) ([]Limited, error) {
	value, _, err := src.Get(listKey())
	if err != nil {
		return nil, err
	}
	return parseList(value)
}

// Of returns a namespace's usage, or false if it has no storage limits. tx must be read-only.
func Of(tx *table.Tx, namespace string) (Used, bool, error) {
	u, err := table.Usages.Get(tx, namespace)
	if err != nil || !u.Exists() {
		return Used{}, false, err
	}
	if u.Count != tx.State.Counts {
		return Used{}, true, nil
	}
	bytes, err := usedBytes(tx, u)
	return Used{Agents: u.Agents, Versions: u.Versions, Bytes: bytes, Complete: u.Complete}, true, err
}
