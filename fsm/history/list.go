// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Versions lists up to limit existing versions of an agent, newest first. If before is not 0, it
// lists only lower numbers; pass the last number returned to get the next page. A limit of 0 means
// hawser.DefaultPage, and the maximum is hawser.MaxPage. Versions returns hawser.ErrNotFound for a
// deleted agent.
func (v *View) Versions(id hawser.AgentID, before uint64, limit int) ([]hawser.Version, error) {
	versions, _, err := v.Filtered(id, Filter{}, before, limit)
	return versions, err
}

// maxLabelled limits the records that one call with a [Filter] reads.
const maxLabelled = 10_000

// Filter selects the versions that have all its labels and tags.
type Filter struct {
	Labels map[string]string
	Tags   []string
}

func (f Filter) isEmpty() bool { return len(f.Labels) == 0 && len(f.Tags) == 0 }

func (f Filter) selects(rec *table.VersionRecord) bool {
	lacksTag := slices.ContainsFunc(f.Tags, func(tag string) bool { return !slices.Contains(rec.Tags.List, tag) })
	return !lacksTag && hasLabels(rec.Labels, f.Labels)
}

// Filtered is like [View.Versions], but lists only the versions that f selects. It
// reads at most 10,000 records. If it stops at that limit, even without a match, pass next as
// before to continue; otherwise next is 0.
func (v *View) Filtered(id hawser.AgentID, f Filter, before uint64, limit int) (versions []hawser.Version, next uint64, err error) {
	a, err := v.agent(id)
	if err != nil {
		return nil, 0, err
	}
	if a.Live == 0 {
		return nil, 0, table.NotFound("agent", id, "the agent was deleted")
	}
	return v.versionsOf(id, a, f, before, limit)
}

// DeletedVersions is like [View.Filtered] for the versions that [Undelete] would restore.
func (v *View) DeletedVersions(id hawser.AgentID, f Filter, before uint64, limit int) (versions []hawser.Version, next uint64, err error) {
	g, err := Of(v.Tx()).trash(id)
	if err != nil || g == nil {
		return nil, 0, err
	}
	return v.versionsOf(id, g.joined(), f, before, limit)
}

func (v *View) versionsOf(id hawser.AgentID, a table.AgentRecord, f Filter, before uint64, limit int) (versions []hawser.Version, next uint64, err error) {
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
	for scanned := 0; err == nil && next == 0 && len(versions) < limit && it.Next(); scanned++ {
		var rec *table.VersionRecord
		if rec, err = table.Parse[table.VersionRecord](it.Value()); err != nil {
			err = table.DamagedKey("record", id, 0)
			break
		}
		if rec.State != hawser.VersionGone && f.selects(rec) {
			versions = append(versions, rec.Version(id))
		}
		if !f.isEmpty() && scanned+1 == maxLabelled && rec.Number > oldest {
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
		return nil, table.Invalid("agents", "invalid namespace or name")
	}
	s, _ := table.Select(namespace, prefix) // cannot fail, because the namespace and prefix were validated above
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

// Namespaces lists up to limit namespaces that have agents, in name order, starting after the given
// one ("" for the first page). A limit of 0 means hawser.DefaultPage, and the maximum is
// hawser.MaxPage. An agent without a version counts if it has a claim, messages, effects or
// transactions.
func (v *View) Namespaces(after string, limit int) ([]string, error) {
	all, err := v.namespaces(table.PrefixAgent, after, limit)
	if err != nil {
		return nil, err
	}
	for limit = table.Page(limit); ; {
		if after, err = v.namespaceAfter(table.PrefixTombstone, after); err != nil {
			return nil, err
		}
		at, isListed := slices.BinarySearch(all, after)
		if after == "" || at >= limit {
			return all[:min(len(all), limit)], nil
		}
		if isListed {
			continue
		}
		isUsed, err := v.hasVersionless(after)
		if err != nil {
			return nil, err
		}
		if isUsed {
			all = slices.Insert(all, at, after)
		}
	}
}

// hasVersionless reports whether a namespace has an agent that has no version and is in use.
func (v *View) hasVersionless(namespace string) (found bool, err error) {
	c, first := Of(v.Tx()), table.AgentKey(nil, table.PrefixTombstone, hawser.AgentID{Namespace: namespace})
	err = v.scan(first, table.KeyAfter(first), func(key, value []byte) (bool, error) {
		id, ok := table.SplitAgentKey(key)
		rec, err := table.Parse[table.AgentRecord](value)
		if !ok || err != nil {
			return false, table.DamagedKey("agent", id, 0)
		}
		found, err = c.isNeeded(id, rec, false)
		return !found, err
	})
	return found, err
}

// StoringNamespaces is like [View.Namespaces], but also lists namespaces whose only agents are in
// the trash.
func (v *View) StoringNamespaces(after string, limit int) ([]string, error) {
	live, err := v.Namespaces(after, limit)
	if err != nil {
		return nil, err
	}
	deleted, err := v.namespaces(table.PrefixTrash, after, limit)
	all := slices.Compact(slices.Sorted(slices.Values(append(live, deleted...))))
	return all[:min(len(all), table.Page(limit))], err
}

// namespaces lists the namespaces that have at least one key with the prefix byte family.
func (v *View) namespaces(family byte, after string, limit int) ([]string, error) {
	if after != "" && !table.ValidPart(after) {
		return nil, table.Invalid("namespaces", "invalid namespace or name")
	}
	if v.State.Importing {
		return nil, table.ErrImporting()
	}
	limit = table.Page(limit)
	var namespaces []string
	for len(namespaces) < limit {
		next, err := v.namespaceAfter(family, after)
		if err != nil || next == "" {
			return namespaces, err
		}
		namespaces, after = append(namespaces, next), next
	}
	return namespaces, nil
}

// namespaceAfter returns the first namespace that sorts after the given one and has a key with the
// prefix byte family. It returns "" if there is none.
func (v *View) namespaceAfter(family byte, after string) (string, error) {
	lower := []byte{family}
	if after != "" {
		lower = table.KeyAfter(table.AgentKey(nil, family, hawser.AgentID{Namespace: after}))
	}
	it, err := v.Snap.Iter(lower, []byte{family + 1})
	if err != nil {
		return "", err
	}
	if !it.Next() {
		return "", it.Close()
	}
	id, ok := table.SplitAgentKey(it.Key())
	if !ok {
		err = table.DamagedKey("agent", id, 0)
	}
	return id.Namespace, errors.Join(err, it.Close())
}

// Size summarizes the storage of a namespace.
type Size struct {
	// Agents, Versions and Stored are the totals of the live agents.
	Agents, Versions, Stored uint64
	// Trashed counts the agents in the trash, and Deleted is their stored bytes.
	Trashed, Deleted uint64
}

// Size returns the storage totals of a namespace. It reads one record per agent.
func (v *View) Size(namespace string) (size Size, err error) {
	first := table.AgentKey(nil, table.PrefixAgent, hawser.AgentID{Namespace: namespace})
	var rec table.AgentRecord
	err = v.scan(first, table.KeyAfter(first), func(key, value []byte) (bool, error) {
		f := table.Decoder(value)
		if rec.Fields(&f); f.End() != nil {
			id, _ := table.SplitAgentKey(key)
			return false, table.DamagedKey("agent", id, 0)
		}
		size.Agents, size.Versions, size.Stored = size.Agents+1, size.Versions+rec.Versions, size.Stored+rec.Stored
		return true, nil
	})
	if err != nil {
		return Size{}, err
	}
	first = trashKey(hawser.AgentID{Namespace: namespace})
	err = v.scan(first, table.KeyAfter(first), func(key, value []byte) (bool, error) {
		deleted, err := parseDeleted(key, value)
		size.Trashed, size.Deleted = size.Trashed+1, size.Deleted+uint64(deleted.StoredSize)
		return true, err
	})
	return size, err
}
