// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Versions lists up to limit existing versions of an agent, newest first. If before is not 0, it
// lists only lower numbers; pass the last number returned to get the next page. A limit of 0 means
// hawser.DefaultPage, and the maximum is hawser.MaxPage. Versions returns hawser.ErrNotFound for a
// deleted agent.
func (v *View) Versions(id hawser.AgentID, before uint64, limit int) ([]hawser.Version, error) {
	versions, _, err := v.Labelled(id, nil, before, limit)
	return versions, err
}

// maxLabelled limits the records that one [View.Labelled] call with labels reads.
const maxLabelled = 10_000

// Labelled is like [View.Versions], but lists only versions that have all the given labels. It
// reads at most 10,000 records. If it stops at that limit, even without a match, pass next as
// before to continue; otherwise next is 0.
func (v *View) Labelled(id hawser.AgentID, labels map[string]string, before uint64, limit int) (versions []hawser.Version, next uint64, err error) {
	a, err := v.agent(id)
	if err != nil {
		return nil, 0, err
	}
	if a.Live == 0 {
		return nil, 0, table.NotFound("agent", id, "it was deleted")
	}
	newest := a.Head
	if before != 0 {
		newest = min(newest, before-1)
	}
	oldest := max(a.Floor+1, a.Oldest)
	if newest < oldest {
		return nil, 0, nil
	}
	limit = table.Page(limit)
	it, err := v.Snap.Iter(table.VersionKey(nil, id, newest), append(table.VersionKey(nil, id, oldest), 0))
	if err != nil {
		return nil, 0, err
	}
	for looked := 0; err == nil && next == 0 && len(versions) < limit && it.Next(); looked++ {
		var rec *table.VersionRecord
		if rec, err = table.Parse[table.VersionRecord](it.Value()); err != nil {
			err = table.DamagedKey("record", id, 0)
			break
		}
		if rec.State != hawser.VersionGone && hasLabels(rec.Labels, labels) {
			versions = append(versions, rec.Version(id))
		}
		if len(labels) > 0 && looked+1 == maxLabelled && rec.Number > oldest {
			next = rec.Number
		}
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, 0, err
	}
	return versions, next, nil
}

func hasLabels(have, want map[string]string) bool {
	for key, value := range want {
		if has, ok := have[key]; !ok || has != value {
			return false
		}
	}
	return true
}

// Heads returns the head number of each agent, or 0 for an agent without a version.
func (v *View) Heads(ids []hawser.AgentID) ([]uint64, error) {
	heads := make([]uint64, len(ids))
	for i, id := range ids {
		a, err := v.agent(id)
		if err != nil && !errors.Is(err, hawser.ErrNotFound) {
			return nil, err
		}
		heads[i] = a.Live
	}
	return heads, nil
}

// Agents lists up to limit live agents of a namespace in name order, starting after the name after;
// pass the last name returned to get the next page. A limit of 0 means hawser.DefaultPage, and the
// maximum is hawser.MaxPage. prefix is as in [table.Select].
func (v *View) Agents(namespace, prefix, after string, limit int) ([]hawser.Agent, error) {
	if !table.ValidPart(namespace) || prefix != "" && !table.ValidPart(prefix) || after != "" && !table.ValidPart(after) {
		return nil, table.Invalid("agents", "a name is not valid")
	}
	s, _ := table.Select(namespace, prefix) // checked above
	limit = table.Page(limit)
	var agents []hawser.Agent
	key := func(name string) []byte {
		return table.AgentKey(nil, table.PrefixAgent, hawser.AgentID{Namespace: namespace, Name: name})
	}
	err := s.Each(after, key, func(lower, upper []byte) error {
		if len(agents) >= limit {
			return nil
		}
		return v.scan(lower, upper, func(key, value []byte) (bool, error) {
			a, err := v.listed(key, value)
			agents = append(agents, a)
			return len(agents) < limit, err
		})
	})
	if err != nil {
		return nil, err
	}
	return agents, nil
}

func (v *View) listed(key, value []byte) (hawser.Agent, error) {
	id, ok := table.SplitAgentKey(key)
	rec, err := table.Parse[table.AgentRecord](value)
	if !ok || err != nil || rec.Live == 0 {
		return hawser.Agent{}, table.DamagedKey("agent", id, 0)
	}
	return v.describe(id, *rec)
}

// AgentsAfter lists up to limit live agents of all namespaces in key order, starting after the
// given agent, which may be zero. A limit of 0 means hawser.DefaultPage, and the maximum is
// hawser.MaxPage.
func (v *View) AgentsAfter(after hawser.AgentID, limit int) ([]hawser.AgentID, error) {
	lower := []byte{table.PrefixAgent}
	if after != (hawser.AgentID{}) {
		lower = append(table.AgentKey(nil, table.PrefixAgent, after), 0)
	}
	it, err := v.Snap.Iter(lower, []byte{table.PrefixAgent + 1})
	if err != nil {
		return nil, err
	}
	var ids []hawser.AgentID
	for limit = table.Page(limit); len(ids) < limit && it.Next(); {
		id, ok := table.SplitAgentKey(it.Key())
		if !ok {
			return nil, errors.Join(table.Damaged("agent", table.ErrMalformed), it.Close())
		}
		ids = append(ids, id)
	}
	return ids, it.Close()
}

// Garbage lists agents with deleted versions that no Reclaim has freed yet, at most limit.
func (v *View) Garbage(limit int) ([]hawser.AgentID, error) {
	it, err := v.Snap.Iter([]byte{table.PrefixGarbage}, []byte{table.PrefixGarbage + 1})
	if err != nil {
		return nil, err
	}
	var ids []hawser.AgentID
	for len(ids) < limit && it.Next() {
		id, ok := table.SplitAgentKey(it.Key())
		if !ok {
			return nil, errors.Join(table.Damaged("garbage marker", table.ErrMalformed), it.Close())
		}
		ids = append(ids, id)
	}
	return ids, it.Close()
}
