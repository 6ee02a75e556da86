// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/warning"
)

// Finding is one consequence for one agent. Its tags are keys of the commands' output and of the HTTP API.
type Finding struct {
	Agent    string       `json:"agent"`
	Kind     warning.Kind `json:"kind" doc:"work_repeats, work_starts, messages_lost, messages_stay, effects, txn_undone, txn_blocked, txn_unprotected, agents_below, tags_removed, tags_kept or unknown"`
	Text     string       `json:"text" doc:"a sentence for an operator"`
	Txns     []string     `json:"txns,omitempty" doc:"up to 1,000 transaction ids"`
	Messages []uint64     `json:"messages,omitempty" doc:"up to 1,000 message numbers"`
	Agents   []string     `json:"agents,omitempty" doc:"up to 1,000 agents below the name"`
	Tags     []string     `json:"tags,omitempty" doc:"the agent's tags that the version lacks"`
}

// maxListed limits each list of a finding.
const maxListed = 1000

func limited[T any](items []T) []T { return items[:min(len(items), maxListed)] }

// Report lists the findings of one command.
type Report []Finding

// Repeats reports whether finished work reopens, or may reopen.
func (r Report) Repeats() bool { return r.has(warning.WorkRepeats) }

func (r Report) has(kind warning.Kind) bool {
	return slices.ContainsFunc(r, func(f Finding) bool { return f.Kind == kind })
}

// ByAgent groups the findings by their agents.
func (r Report) ByAgent() map[string]Report {
	groups := map[string]Report{}
	for _, f := range r {
		groups[f.Agent] = append(groups[f.Agent], f)
	}
	return groups
}

// SetRollback adds the revision of the executed rollback to the command that permits the blocked ids.
func (r Report) SetRollback(namespace string, revision hawser.Revision) {
	for i, f := range r {
		if f.Kind == warning.TxnBlocked && len(f.Txns) > 0 {
			r[i].Text = warning.Blocked(namespace, f.Txns, uint64(revision))
		}
	}
}

// MissingBelow returns the finding about agents below a name that do not return with it, if there are any.
func MissingBelow(name string, below []string, remedy string) Report {
	if len(below) == 0 {
		return nil
	}
	text := fmt.Sprintf("these agents below the name stay missing, and a run fails without its children: %s; %s", thread.List(below), remedy)
	return Report{{Agent: name, Kind: warning.AgentsBelow, Text: text, Agents: limited(below)}}
}
