// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
)

// Cut records the versions that several agents had at one revision.
type Cut struct {
	Namespace  string        `json:"namespace"`
	Cut        string        `json:"cut" doc:"its name"`
	Label      string        `json:"label,omitempty"`
	Prefix     *string       `json:"prefix" doc:"null for one of agents by name"`
	CreatedAt  time.Time     `json:"created_at"`
	Revision   uint64        `json:"revision" doc:"at which all its versions were the newest"`
	Size       int           `json:"size" doc:"how many agents it has"`
	Agents     []CutAgent    `json:"agents,omitempty" doc:"missing in a list"`
	RolledBack uint64        `json:"rolled_back" doc:"how often agents were rolled back to it"`
	Rollbacks  []CutRollback `json:"rollbacks"`
}

// CutAgent is an agent of a cut.
type CutAgent struct {
	Agent   string `json:"agent"`
	Version uint64 `json:"version"`
	Problem string `json:"problem,omitempty" doc:"why it cannot be restored any more"`
}

// CutRollback is a past rollback to a cut.
type CutRollback struct {
	Revision uint64    `json:"revision"`
	Time     time.Time `json:"time"`
	Instance string    `json:"instance"`
	Reason   string    `json:"reason,omitempty"`
	Agents   int       `json:"agents"`
	LeftOut  int       `json:"left_out"`
}

// OfCut returns the view of a cut.
func OfCut(c hawser.Cut) Cut {
	view := Cut{
		Namespace: c.Name.Namespace, Cut: c.Name.Name, Label: c.Label, CreatedAt: c.CreatedAt.UTC(), Revision: uint64(c.Revision),
		Size: c.Size, RolledBack: c.RolledBack,
		Agents: All(c.Agents, func(a hawser.CutAgent) CutAgent { return CutAgent{a.Agent.Name, a.Number, a.Problem} }),
		Rollbacks: All(c.Rollbacks, func(b hawser.CutRollback) CutRollback {
			return CutRollback{uint64(b.Revision), b.Time.UTC(), b.Instance, b.Reason, b.Size, b.LeftOut}
		}),
	}
	if c.ByPrefix {
		view.Prefix = &c.Prefix
	}
	return view
}

// RollbackReport describes the result of a rollback to a cut, or of its dry run.
type RollbackReport struct {
	DryRun    bool            `json:"dry_run"`
	Revision  uint64          `json:"revision"`
	Problem   string          `json:"problem,omitempty" doc:"why all would be refused"`
	Agents    []AgentRollback `json:"agents"`
	Namespace string          `json:"namespace"`
	Cut       string          `json:"cut"`
	Repeated  bool            `json:"repeated" doc:"whether an earlier attempt had done it"`
	Time      time.Time       `json:"time,omitzero"`
}

// AgentRollback is the result of a rollback for one agent.
type AgentRollback struct {
	Agent   string   `json:"agent"`
	Head    uint64   `json:"head" doc:"the newest version before"`
	Version uint64   `json:"version" doc:"that in the cut"`
	Made    uint64   `json:"made,omitempty" doc:"the version that was made"`
	Owner   string   `json:"owner,omitempty" doc:"whose claim is ended"`
	Txns    []string `json:"txns" doc:"transactions that are aborted"`
	Problem string   `json:"problem,omitempty" doc:"why it cannot be rolled back"`
	Epoch   uint64   `json:"epoch,omitempty"`
}

// OfRollbackReport returns the view of a report.
func OfRollbackReport(r hawser.RollbackReport) RollbackReport {
	return RollbackReport{
		Namespace: r.Cut.Namespace, Cut: r.Cut.Name, DryRun: r.DryRun, Repeated: r.Repeated, Revision: uint64(r.Revision), Time: r.Time.UTC(), Problem: r.Problem,
		Agents: All(r.Agents, func(a hawser.AgentRollback) AgentRollback {
			return AgentRollback{a.Agent.Name, a.Head, a.Number, a.Made, a.Owner, append([]string{}, a.Txns...), a.Problem, a.Epoch}
		}),
	}
}
