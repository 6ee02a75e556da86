// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"sync"

	"github.com/hawserdb/hawser"
)

// hazard describes a way in which a successful call may have a wrong result, and names the remedy.
type hazard string

const (
	schemaDroppedBySave hazard = "the new version lacks the schema of the previous one, so a migration may run again; " +
		`save with client.Schema, or with client.Schema("") to remove the schema`
	schemaDroppedByVote hazard = "the transaction's version lacks the schema of the previous one, so a migration may run again; " +
		"set Participant.Schema"
)

// maxWarnedAgents is the number of agents for which a client logs each hazard. Further agents are
// not logged.
const maxWarnedAgents = 100

// warnings records the hazards that a client has logged.
type warnings struct {
	mu     sync.Mutex
	agents map[hazard]map[hawser.AgentID]bool // guarded by mu

	smallCache, blockedVotes sync.Once
}

// add records a hazard of an agent, and reports whether to log it.
func (w *warnings) add(h hazard, agent hawser.AgentID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.agents[h][agent] || len(w.agents[h]) == maxWarnedAgents {
		return false
	}
	if w.agents == nil {
		w.agents = make(map[hazard]map[hawser.AgentID]bool)
	}
	if w.agents[h] == nil {
		w.agents[h] = make(map[hawser.AgentID]bool)
	}
	w.agents[h][agent] = true
	return true
}

// warnOnce logs that a write on top of the version previous may have lost data.
func (a *Agent) warnOnce(h hazard, previous uint64) {
	if a.client.warnings.add(h, a.id) {
		a.client.cfg.Logger.Warn("a save may have overwritten data", "agent", a.id.String(), "previous_version", previous, "reason", string(h))
	}
}

// warnOfSave logs the hazards of a successful save. before is the handle's position before the
// save.
func (a *Agent) warnOfSave(before position, o *saveOptions) {
	if before.hasState && before.schema != "" && !o.hasSchema {
		a.warnOnce(schemaDroppedBySave, before.head)
	}
}

// warnOfSmallCache logs that an explicit limit has cost a running agent the base of its delta, once per client.
func (a *Agent) warnOfSmallCache() {
	cfg := &a.client.cfg
	a.client.warnings.smallCache.Do(func() {
		cfg.Logger.Warn("running agents save whole states instead of deltas, because the cache cannot hold them; raise Config.MaxCachedBytes, or leave it unset",
			"agent", a.id.String(), "max_cached_bytes", cfg.MaxCachedBytes)
	})
}
