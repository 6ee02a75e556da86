// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import "github.com/hawserdb/hawser"

// Usage is the storage used by the agents of a namespace that has a quota.
type Usage struct {
	Row
	UsageRecord
	// Namespace is stored in the row's key, not in its value.
	Namespace string
}

// UsageRecord is the stored form of a [Usage].
type UsageRecord struct {
	// Count is the value that [State.Counts] had when the machine began to count this namespace's
	// usage. The record is stale if [State.Counts] has changed since.
	Count uint64
	// Agents, Versions and Bytes are the namespace's totals. Until Complete is set, they include
	// only the agents whose names sort at or before Upto.
	Agents, Versions, Bytes uint64
	Upto                    string
	Complete                bool
	// Limits holds the storage limits. Its rate limits are unused.
	Limits hawser.Limits
}

// Usages describes how [Usage] rows are stored and cached.
var Usages = Family[string, *Usage]{
	Prefix: PrefixUsage, What: "usage of namespace", New: func(namespace string) *Usage { return &Usage{Namespace: namespace} }, Cached: true,
}

// AppendKey implements [Keyed].
func (u *Usage) AppendKey(dst []byte) []byte { return append(append(dst, PrefixUsage), u.Namespace...) }

// Exists implements [Keyed].
func (u *Usage) Exists() bool { return u.Limits.StoresLess() }

// Fields implements [Record].
func (u *Usage) Fields(f *Fields) {
	f.Format()
	f.Uint(&u.Count, &u.Agents, &u.Versions, &u.Bytes)
	f.String(&u.Upto)
	f.Bool(&u.Complete)
	f.Uint(&u.Limits.Bytes, &u.Limits.Agents, &u.Limits.Versions)
	f.Check(u.Limits.StoresLess())
}

// agentUsage is one agent's contribution to a [Usage].
type agentUsage struct{ agents, versions, bytes uint64 }

func (a *AgentRecord) usage() agentUsage {
	if a.Live == 0 {
		return agentUsage{}
	}
	return agentUsage{1, a.Versions, a.Stored}
}

// Add adds an agent that has not been counted yet.
func (u *Usage) Add(a *AgentRecord) { u.change(agentUsage{}, a.usage()) }

func (u *Usage) change(before, now agentUsage) {
	u.Agents += now.agents - before.agents
	u.Versions += now.versions - before.versions
	u.Bytes += now.bytes - before.bytes
	u.Changed = true
}

// Account updates the storage usage of a's namespace with the pending changes of agent a.
func (tx *Tx) Account(a *Agent) error {
	before, now := a.counted, a.usage()
	if before == now {
		return nil
	}
	a.counted = now
	if tx.State.Counts == 0 {
		return nil
	}
	u, err := Usages.Get(tx, a.ID.Namespace)
	if err == nil && u.Exists() && u.Count == tx.State.Counts && (u.Complete || a.ID.Name <= u.Upto) {
		u.change(before, now)
	}
	return err
}
