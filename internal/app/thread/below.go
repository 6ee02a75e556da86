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

// FindPartsBelow moves the agents that belong to the named agents from r.Below to the lists that make an erasure
// incomplete. It also finds those of an agent that was purged.
func (r *Remains) FindPartsBelow(ctx context.Context, c *client.Client, names []string) error {
	transcripts, err := filter(ctx, r.Below, func(ctx context.Context, name string) (bool, error) {
		if session, ok := layout.RootOfPart(name); !ok || !slices.Contains(names, session) {
			return false, nil
		}
		return hasType(ctx, c, name, layout.LinesType)
	})
	if err != nil {
		return err
	}
	r.RestOfThreads = Union(r.RestOfThreads, transcripts)
	r.Below = slices.DeleteFunc(r.Below, func(name string) bool { return slices.Contains(transcripts, name) })
	return r.findChildRuns(ctx, c, names)
}

// Union returns names, followed by those of others that it lacks.
func Union(names, others []string) []string {
	isListed := map[string]bool{}
	for _, name := range names {
		isListed[name] = true
	}
	return slices.Concat(names, slices.DeleteFunc(slices.Clone(others), func(name string) bool { return isListed[name] }))
}

// findChildRuns moves the descendants of the named durable runs from r.Below to r.RestOfRuns. They contain
// the arguments that their parents have passed.
func (r *Remains) findChildRuns(ctx context.Context, c *client.Client, names []string) error {
	children, err := filter(ctx, r.Below, func(ctx context.Context, name string) (bool, error) { return isChildRun(ctx, c, name) })
	if err != nil {
		return err
	}
	isInTree := map[string]bool{}
	for _, name := range names {
		isInTree[name] = true
	}
	var descendants []string
	for _, child := range children { // sorted, so a parent precedes its children
		if isInTree[layout.Parent(child)] {
			isInTree[child] = true
			descendants = append(descendants, child)
		}
	}
	r.RestOfRuns = Union(r.RestOfRuns, descendants)
	r.Below = slices.DeleteFunc(r.Below, func(name string) bool { return isInTree[name] })
	return nil
}

// isChildRun reports whether a live or deleted agent is a durable run that the run directly above it has started.
func isChildRun(ctx context.Context, c *client.Client, name string) (bool, error) {
	if !strings.HasPrefix(name, layout.DurableRuns) {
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
	return IsRunVersion(record.Version) && layout.DurableRuns+run.Parent.ID == layout.Parent(name), nil
}
