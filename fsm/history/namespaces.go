// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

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
		if after, err = v.namespaceAfter(table.PrefixTomb, after); err != nil {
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
	c, first := Of(v.Tx()), table.AgentKey(nil, table.PrefixTomb, hawser.AgentID{Namespace: namespace})
	err = v.scan(first, table.KeyAfter(first), func(key, value []byte) (bool, error) {
		id, ok := table.SplitAgentKey(key)
		rec, err := table.Parse[table.AgentRecord](value)
		if !ok || err != nil {
			return false, table.DamagedKey("agent", id, 0)
		}
		found, err = c.isNeeded(id, rec)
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
	deleted, err := v.namespaces(table.PrefixGrave, after, limit)
	all := slices.Compact(slices.Sorted(slices.Values(append(live, deleted...))))
	return all[:min(len(all), table.Page(limit))], err
}

// namespaces lists the namespaces that have a key in a family.
func (v *View) namespaces(family byte, after string, limit int) ([]string, error) {
	if after != "" && !table.ValidPart(after) {
		return nil, table.Invalid("namespaces", "a name is not valid")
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

// namespaceAfter returns the first namespace after another one, "" for none.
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
	// Graves counts the agents in the trash, and Deleted is their stored bytes.
	Graves, Deleted uint64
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
	first = graveKey(hawser.AgentID{Namespace: namespace})
	err = v.scan(first, table.KeyAfter(first), func(key, value []byte) (bool, error) {
		deleted, err := parseDeleted(key, value)
		size.Graves, size.Deleted = size.Graves+1, size.Deleted+uint64(deleted.StoredSize)
		return true, err
	})
	return size, err
}
