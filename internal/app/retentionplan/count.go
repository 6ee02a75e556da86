// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package retentionplan predicts what retention would remove from a cluster that is restored from an
// archive.
//
// [Count] imports the archive's metadata into a temporary state machine, and runs retention there.
// The prediction therefore follows the rules that a cluster applies, including those for pins, cuts,
// messages, effects and transactions.
package retentionplan

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/snapshot"
)

// scanAgents is the number of agents that Count examines between two checks of its context.
const scanAgents = 1000

// Removal counts what retention removes.
type Removal struct {
	// Agents counts the agents that expire.
	Agents uint64
	// Versions counts all removed versions, including those of the agents that expire.
	Versions uint64
}

// Count returns what retention would remove from the contents of a at the time now. Agents without a
// policy have [hawser.DefaultRetention].
//
// If a has no policy and the default keeps every version, Count reads at most the table of agents.
// Otherwise it reads the archive once. It keeps the metadata of a small archive in memory, and that
// of a large archive in an encrypted temporary directory.
func Count(ctx context.Context, a *snapshot.Archive, now time.Time) (Removal, error) {
	r, err := count(ctx, a, now, maxInMemory)
	if err != nil {
		return Removal{}, fmt.Errorf("count what retention would remove: %w", err)
	}
	return r, nil
}

// count implements Count. It uses a temporary directory if a has more than inMemory records.
func count(ctx context.Context, a *snapshot.Archive, now time.Time, inMemory uint64) (r Removal, err error) {
	if keeps, err := keepsAll(ctx, a, now); err != nil || keeps {
		return r, err
	}
	s := a.Summary()
	m, err := openMachine(now, s.Agents+s.Deleted+s.Versions+s.Messages+s.Effects+s.Transactions > inMemory)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, m.close()) }()
	if err := m.load(ctx, a); err != nil {
		return r, err
	}
	// The expiry of a parent can let its finished children expire, so repeat until no agent expires.
	for {
		before := r.Agents
		if err := m.scan(ctx, r.expire); err != nil {
			return r, err
		}
		if r.Agents == before {
			err = m.scan(ctx, r.prune)
			return r, err
		}
	}
}

// keepsAll reports whether a has no policy, and the default retention certainly keeps every version.
func keepsAll(ctx context.Context, a *snapshot.Archive, now time.Time) (bool, error) {
	rules := hawser.DefaultRetention()
	keeps := func(versions uint64, oldest time.Time) bool {
		return versions <= rules.KeepLast || now.Sub(oldest) < rules.KeepWithin
	}
	if s := a.Summary(); s.Policies > 0 || keeps(s.Versions, s.Oldest) {
		return s.Policies == 0, nil
	}
	for e, err := range a.Agents("", "") {
		if err := errors.Join(err, context.Cause(ctx)); err != nil || !keeps(e.Versions, e.Oldest) {
			return false, err
		}
	}
	return true, nil
}

// expire deletes the expired agents among the next agents after the given one, and adds them to r.
func (r *Removal) expire(m *machine, v *fsm.View, after hawser.AgentID) (last hawser.AgentID, more bool, err error) {
	list, last, more, err := v.Expired(after, scanAgents, m.now)
	if err != nil {
		return last, false, err
	}
	commands := make([]fsm.Command, len(list))
	for i := range list {
		agent, err := v.Agent(list[i].Agent)
		if err != nil {
			return last, false, err
		}
		r.Agents, r.Versions, commands[i] = r.Agents+1, r.Versions+agent.Versions, &list[i]
	}
	return last, more, m.apply(commands...)
}

// prune adds to r the prunable versions of the next agents after the given one.
func (r *Removal) prune(m *machine, v *fsm.View, after hawser.AgentID) (last hawser.AgentID, more bool, err error) {
	var list []history.Prunable
	list, last, more, err = v.PruneCount(after, scanAgents, m.now)
	for _, p := range list {
		r.Versions += p.Versions
	}
	return last, more, err
}
