// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"context"
	"slices"

	"github.com/hawserdb/hawser"
)

// Recheck returns the findings about the targets that saved between their report and the command. Only
// a forced command succeeds despite such saves. made holds the versions that the command has saved, by
// the names of their agents.
func (c Checker) Recheck(ctx context.Context, targets []Target, made map[string]hawser.Version) Report {
	c.made = made
	moved := slices.DeleteFunc(slices.Clone(targets), func(t Target) bool { return !HasSavedSince(t.Live, made[t.Name]) })
	if len(moved) == 0 {
		return nil
	}
	failures := make([]Report, len(moved))
	c.each(ctx, len(moved), func(ctx context.Context, i int) {
		t := &moved[i]
		replaced, err := c.Client.Agent(t.Name).ShowVersion(ctx, made[t.Name].Parent)
		if err != nil {
			failures[i] = Report{unchecked(t.Name, err)}
			replaced = hawser.Version{Number: made[t.Name].Parent}
		}
		t.Live.Version = &replaced
		t.IsUnchanged = false
	})
	return append(c.checkSome(ctx, targets, moved), slices.Concat(failures...)...)
}

// RecheckRollback is like [Checker.Recheck] for one rollback, which has saved the version made. before
// describes the agent at the time of the first report.
func (c Checker) RecheckRollback(ctx context.Context, before hawser.Agent, number uint64, made hawser.Version) Report {
	if !HasSavedSince(before, made) {
		return nil
	}
	name := made.Agent.Name
	readCtx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	v, err := c.Client.Agent(name).ShowVersion(readCtx, number)
	if err != nil {
		return Report{unchecked(name, err)}
	}
	return c.Recheck(ctx, []Target{rollbackTarget(before, v)}, map[string]hawser.Version{name: made})
}

// HasSavedSince reports whether made has replaced another version than the newest one in before.
func HasSavedSince(before hawser.Agent, made hawser.Version) bool {
	if made.Parent == 0 {
		return false
	}
	return before.Version == nil || before.Version.Number != made.Parent
}

// Update returns r with the findings of a later report, which replace those of the same agent and kind.
// added holds the later findings that r lacks.
func (r Report) Update(later Report) (updated, added Report) {
	earlierOf, laterOf := r.ByAgent(), later.ByAgent()
	for _, f := range later {
		if !slices.ContainsFunc(earlierOf[f.Agent], func(known Finding) bool { return known.Text == f.Text }) {
			added = append(added, f)
		}
	}
	updated = slices.DeleteFunc(append(Report{}, r...), func(f Finding) bool { return laterOf[f.Agent].has(f.Kind) })
	return append(updated, later...), added
}
