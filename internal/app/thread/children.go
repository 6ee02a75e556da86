// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
)

// durableRuns precedes the id in the name of a durable run.
const durableRuns = "runs/"

// FindChildRuns moves the descendants of the named durable runs from r.Below to r.RestOfRuns. They contain
// the arguments that their parents have passed. It also finds the children of a run that was purged.
func (r *Remains) FindChildRuns(ctx context.Context, c *client.Client, names []string) error {
	children, err := filter(ctx, r.Below, func(ctx context.Context, name string) (bool, error) { return isChildRun(ctx, c, name) })
	if err != nil {
		return err
	}
	isInTree := map[string]bool{}
	for _, name := range names {
		isInTree[name] = true
	}
	for _, child := range children { // sorted, so a parent precedes its children
		if isInTree[layout.Parent(child)] {
			isInTree[child] = true
			r.RestOfRuns = append(r.RestOfRuns, child)
		}
	}
	r.RestOfRuns = slices.Compact(slices.Sorted(slices.Values(r.RestOfRuns)))
	r.Below = slices.DeleteFunc(r.Below, func(name string) bool { return isInTree[name] })
	return nil
}

// isChildRun reports whether a live or deleted agent is a durable run that the run directly above it has started.
func isChildRun(ctx context.Context, c *client.Client, name string) (bool, error) {
	if !strings.HasPrefix(name, durableRuns) {
		return false, nil
	}
	info, err := show(ctx, c.Agent(name))
	if err != nil {
		return false, err
	}
	m := Member{Name: name}
	if info.Version != nil {
		if info.Version.Labels[runLabel] == layout.Parent(name) { // only a finished child has the label
			return true, nil
		}
		m.Live = &info
	}
	record, err := readRecord(ctx, c, m)
	if isHidden(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	var run struct{ Parent struct{ ID string } }
	_ = json.Unmarshal(record.State, &run) // the state of another program has no such field
	return IsRunVersion(record.Version) && durableRuns+run.Parent.ID == layout.Parent(name), nil
}
