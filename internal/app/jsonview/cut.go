// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/rewind"
)

// Cut records the versions that several agents had at one revision.
type Cut struct {
	Namespace  string        `json:"namespace"`
	Cut        string        `json:"cut" doc:"the cut's name"`
	Label      string        `json:"label,omitempty"`
	Prefix     *string       `json:"prefix" doc:"null if the cut was created from a list of agent names"`
	CreatedAt  time.Time     `json:"created_at"`
	Revision   uint64        `json:"revision" doc:"the revision at which all of the cut's versions were the newest"`
	Size       int           `json:"size" doc:"number of agents in the cut"`
	Agents     []CutAgent    `json:"agents,omitempty" doc:"omitted in listings"`
	RolledBack uint64        `json:"rolled_back" doc:"number of rollbacks to this cut"`
	Rollbacks  []CutRollback `json:"rollbacks"`
}

// CutAgent is an agent of a cut.
type CutAgent struct {
	Agent   string `json:"agent"`
	Version uint64 `json:"version"`
	Problem string `json:"problem,omitempty" doc:"why the version can no longer be restored"`

	OmitsMessages bool `json:"omits_messages,omitempty" doc:"the agent had more pending messages than the cut could keep"`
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

// OfCut returns the JSON form of a cut.
func OfCut(c hawser.Cut) Cut {
	view := Cut{
		Namespace: c.Name.Namespace, Cut: c.Name.Name, Label: c.Label, CreatedAt: c.CreatedAt.UTC(), Revision: uint64(c.Revision),
		Size: c.Size, RolledBack: c.RolledBack,
		Agents: All(c.Agents, func(a hawser.CutAgent) CutAgent { return CutAgent{a.Agent.Name, a.Number, a.Problem, a.OmitsMessages} }),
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
	Problem   string          `json:"problem,omitempty" doc:"why the whole rollback would be rejected"`
	Agents    []AgentRollback `json:"agents"`
	Namespace string          `json:"namespace"`
	Cut       string          `json:"cut"`
	Repeated  bool            `json:"repeated" doc:"whether an earlier attempt had already executed the rollback"`
	Time      time.Time       `json:"time,omitzero"`
	Newer     []string        `json:"newer,omitempty" doc:"up to 250 agents below the cut's prefix that are not in the cut, and so stay as they are"`
	Report    rewind.Report   `json:"report,omitzero" doc:"what happens again, and what the rollback cannot undo"`
}

// AgentRollback is the result of a rollback for one agent.
type AgentRollback struct {
	Agent   string   `json:"agent"`
	Head    uint64   `json:"head" doc:"the newest version before the rollback"`
	Version uint64   `json:"version" doc:"the version in the cut"`
	Made    uint64   `json:"made,omitempty" doc:"the version that the rollback created"`
	Owner   string   `json:"owner,omitempty" doc:"the instance whose claim the rollback ends"`
	Txns    []string `json:"txns" doc:"the transactions that the rollback aborts"`
	Problem string   `json:"problem,omitempty" doc:"why the agent cannot be rolled back"`
	Epoch   uint64   `json:"epoch,omitempty"`

	Returned  uint64   `json:"returned,omitempty" doc:"number of consumed messages that return to the inbox"`
	Withdrawn uint64   `json:"withdrawn,omitempty" doc:"number of messages of the undone work that leave the inbox"`
	Warnings  []string `json:"warnings,omitempty" doc:"the work that the rollback cannot undo"`
}

// OfRollbackReport returns the JSON form of a rollback report.
func OfRollbackReport(r hawser.RollbackReport) RollbackReport {
	return RollbackReport{
		Namespace: r.Cut.Namespace, Cut: r.Cut.Name, DryRun: r.DryRun, Repeated: r.Repeated, Revision: uint64(r.Revision), Time: r.Time.UTC(), Problem: r.Problem,
		Agents: All(r.Agents, func(a hawser.AgentRollback) AgentRollback {
			return AgentRollback{
				Agent: a.Agent.Name, Head: a.Head, Version: a.Number, Made: a.Made, Owner: a.Owner, Txns: append([]string{}, a.Txns...),
				Problem: a.Problem, Epoch: a.Epoch, Returned: a.Returned, Withdrawn: a.Withdrawn, Warnings: a.Warnings,
			}
		}),
		Newer: All(r.Newer, func(id hawser.AgentID) string { return id.Name }),
	}
}
