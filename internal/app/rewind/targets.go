// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"cmp"
	"context"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/warning"
)

// rollbackTarget describes the rollback of the agent live to its version v.
func rollbackTarget(live hawser.Agent, v hawser.Version) Target {
	v.Origin = hawser.VersionRef{Agent: v.Agent, Number: v.Number}
	v.Resumes = 0
	return Target{Name: v.Agent.Name, Live: live, Version: v, Own: v.Number}
}

// Rollbacks returns the report for rollbacks of single agents to the given versions, and the error of the
// first version that it cannot read. The report is valid despite an error, and contains that error too. A read
// that exceeds Timeout appears only in the report.
func (c Checker) Rollbacks(ctx context.Context, versions []hawser.VersionRef) (Report, error) {
	names := make([]string, len(versions))
	for i, ref := range versions {
		names[i] = ref.Agent.Name
	}
	errs := make([]error, len(versions))
	report := c.load(ctx, names, func(ctx context.Context, agent *client.Agent, i int) (Target, error) {
		v, err := agent.ShowVersion(ctx, versions[i].Number)
		if err != nil {
			if ctx.Err() == nil {
				errs[i] = err
			}
			return Target{}, err
		}
		live, err := agent.Show(ctx)
		return rollbackTarget(live, v), err
	})
	return report, cmp.Or(cmp.Or(errs...), ctx.Err())
}

// Cut returns the report for a rollback to a cut, given the node's result of that rollback or of its dry run.
func (c Checker) Cut(ctx context.Context, result hawser.RollbackReport) Report {
	if !result.DryRun {
		c.rollback = result.Revision
	}
	agents := slices.DeleteFunc(slices.Clone(result.Agents), func(a hawser.AgentRollback) bool { return a.Problem != "" })
	targets := make([]Target, len(agents))
	failures := make([]Report, len(agents))
	c.each(ctx, len(agents), func(ctx context.Context, i int) {
		a := &agents[i]
		agent := c.Client.Agent(a.Agent.Name)
		head, headErr := agent.ShowVersion(ctx, a.Head)
		v, err := agent.ShowVersion(ctx, a.Number)
		if err = cmp.Or(err, headErr); err != nil {
			failures[i] = Report{unchecked(a.Agent.Name, err)}
		}
		if v.Origin.IsZero() {
			v.Origin = hawser.VersionRef{Agent: a.Agent, Number: a.Number}
			v.Resumes = a.Number
		}
		targets[i] = Target{Name: a.Agent.Name, Live: hawser.Agent{Version: &head, Owner: a.Owner}, Version: v, Own: a.Number, cut: a}
	})
	return append(c.Check(ctx, targets), slices.Concat(failures...)...)
}

// addNodeWarnings adds the warnings of a rollback to a cut that the findings do not cover. Only the node
// can read the inboxes that a cut keeps.
func (a *agentCheck) addNodeWarnings() {
	own := a.report
	for _, text := range a.cut.Warnings {
		kind := warning.KindOf(text)
		isRunChecked := kind == warning.WorkRepeats && a.next.isRun
		isListed := (kind == warning.TxnBlocked || kind == warning.TagsRemoved) && own.has(kind)
		if !isRunChecked && !isListed {
			a.add(kind, text)
		}
	}
}

// Undeletes returns the report for undeletes of the named agents.
func (c Checker) Undeletes(ctx context.Context, names []string) Report {
	return c.load(ctx, names, func(ctx context.Context, agent *client.Agent, i int) (Target, error) {
		v, isLive, err := thread.HeadAfterUndelete(ctx, agent)
		return Target{Name: names[i], Live: hawser.Agent{Head: v.Number + 1}, Version: v, Own: v.Number, IsUnchanged: isLive}, err
	})
}

// Undelete plans the undelete of a name with its conversation, and returns the plan and its report. If
// the plan fails, the report contains the error too, because the undelete itself may still succeed.
func (c Checker) Undelete(ctx context.Context, agent *client.Agent, force bool) (thread.Undeletion, Report, error) {
	planCtx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	plan, err := thread.PlanUndelete(planCtx, c.Client, agent, force)
	if err != nil {
		return plan, Report{unchecked(agent.ID().Name, err)}, err
	}
	below := MissingBelow(plan.Head.Agent.Name, plan.Below, `"hawser agent undelete --prefix" includes them`)
	return plan, append(c.Undeletes(ctx, plan.Agents), below...), nil
}

// load calls targetOf for each name, and checks the targets.
func (c Checker) load(ctx context.Context, names []string, targetOf func(context.Context, *client.Agent, int) (Target, error)) Report {
	targets := make([]Target, len(names))
	failures := make([]Report, len(names))
	c.each(ctx, len(names), func(ctx context.Context, i int) {
		t, err := targetOf(ctx, c.Client.Agent(names[i]), i)
		if err != nil {
			failures[i] = Report{unchecked(names[i], err)}
			return
		}
		targets[i] = t
	})
	targets = slices.DeleteFunc(targets, func(t Target) bool { return t.Name == "" })
	return append(c.Check(ctx, targets), slices.Concat(failures...)...)
}
