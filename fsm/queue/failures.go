// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Failures returns the number of consecutive failed attempts of a served agent, or of an agent in a
// queue of durable runs. head is the agent's newest version. Each postponement and each expired
// claim counts as one failure.
//
// The result is 0 for all other agents, because their workers also postpone agents that are healthy.
func (x Index) Failures(a *table.Agent, head *table.VersionRecord) (uint64, error) {
	if !a.Indexed {
		return 0, nil
	}
	e, err := x.entry(a.ID)
	if err != nil || e.failures == 0 {
		return 0, err
	}
	if e.prefix != Runs {
		s, err := x.servedAbove(a.ID)
		if err != nil || s == nil || s.wakeLabel != "" {
			return 0, err
		}
	}
	return e.totalFailures(head), nil
}

// totalFailures returns the failures of an entry that has any, with those that its newest version records.
func (e *entry) totalFailures(head *table.VersionRecord) uint64 {
	// The label already includes the attempt that saved head.
	return e.failures + max(parseCount(head.Labels[hawser.LabelRetries]), 1) - 1
}

// VoteFailures returns the number of an agent's consecutive vote claims that were postponed or expired.
func (x Index) VoteFailures(a *table.Agent) (uint64, error) {
	e, err := x.voteEntry(a)
	return e.failures, err
}

// HasFailed reports whether an agent of any queue has a postponement or an expired claim that still counts.
func (x Index) HasFailed(a *table.Agent) (bool, error) {
	if !a.Indexed {
		return false, nil
	}
	e, err := x.entry(a.ID)
	return e.failures > 0, err
}
