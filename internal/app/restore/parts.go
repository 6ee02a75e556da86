// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"context"
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/archivethread"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/versiontime"
	"github.com/hawserdb/hawser/snapshot"
)

// withPartsOfThread returns the agents to restore. The root is last, so that the thread's program does not find an
// incomplete thread.
func (p *Plan) withPartsOfThread(ctx context.Context, named snapshot.Entry, parts []snapshot.Entry) ([]snapshot.Entry, error) {
	var graphs, others []snapshot.Entry
	roots, areGraphsWhole := []snapshot.Entry{named}, true
	for _, e := range slices.Backward(parts) { // subgraphs precede their thread
		isGraph := archivethread.IsOfServer(e.ID.Name) && thread.IsBelow(e.ID.Name, layout.Checkpoints)
		if isGraph && layout.IsSubgraph(named.ID.Name, e.ID.Name) {
			graphs = append(graphs, e)
			continue
		}
		isWanted, err := p.wantsPartOfThread(ctx, e)
		switch {
		case errors.Is(err, versiontime.ErrTooEarly):
		case p.skips(err):
			areGraphsWhole = areGraphsWhole && !isGraph
		case err != nil:
			return nil, err
		case !isWanted:
		case isGraph:
			graphs = append(graphs, e)
		case layout.Parent(e.ID.Name) == layout.Threads:
			roots = append(roots, e)
		default:
			others = append(others, e)
		}
	}
	if !areGraphsWhole { // checkpoints and their subgraphs must have the same time
		graphs = nil
	}
	return slices.Concat(others, graphs, roots), nil
}

func (p *Plan) wantsPartOfThread(ctx context.Context, e snapshot.Entry) (bool, error) {
	to, err := p.show(ctx, e.ID)
	if err != nil || (to.Version != nil && isKeptIfLive(e.ID.Name)) {
		return false, err
	}
	v, _, err := p.rebuild(ctx, e.ID, Selector{At: p.req.At}) // a number applies only to the named agent
	if v == nil {
		return false, err
	}
	return true, p.checkPart(ctx, &Step{To: to, Version: v})
}

// withPartsOfRun returns a run of the Workflow SDK with its parts, and with those of its restored child runs. The
// messages are last, because a server delivers them at once.
func (p *Plan) withPartsOfRun(ctx context.Context, run snapshot.Entry, parts []snapshot.Entry) ([]snapshot.Entry, error) {
	if _, _, err := p.rebuild(ctx, run.ID, p.req.Selector); err != nil {
		return nil, err
	}
	var messages []snapshot.Entry
	entries, isAdded := []snapshot.Entry{run}, map[hawser.AgentID]bool{run.ID: true}
	for runs := []string{run.ID.Name}; len(runs) > 0; {
		found := archivethread.NewSet(run.ID.Namespace, runs)
		runs = nil
		for _, e := range parts {
			search, _ := found.SearchOf(e.ID.Name)
			switch isWanted, err := p.wantsPartOfRun(ctx, e, search); {
			case errors.Is(err, versiontime.ErrTooEarly), p.skips(err):
			case err != nil:
				return nil, err
			case !isWanted || isAdded[e.ID]:
			case search.FindsMessages():
				messages = append(messages, e)
			default:
				entries, isAdded[e.ID] = append(entries, e), true
				if search.FindsRuns() {
					runs = append(runs, e.ID.Name)
				}
			}
		}
		var err error
		if parts, err = archivedPartsOfRuns(p.archive, run.ID.Namespace, runs); err != nil {
			return nil, err
		}
	}
	return append(entries, messages...), nil
}

// archivedPartsOfRuns returns the child runs, hooks, messages and streams of the named runs. It ignores other names.
func archivedPartsOfRuns(a *snapshot.Archive, namespace string, names []string) (parts []snapshot.Entry, _ error) {
	found := archivethread.NewSet(namespace, names)
	if len(thread.RunSearches(names)) == 0 {
		return nil, nil
	}
	found.Inspect(a)
	for e, err := range a.Agents(namespace, "") {
		if err != nil {
			return nil, err
		}
		if found.IsOfRun(e.ID.Name) {
			parts = append(parts, e)
		}
	}
	return parts, nil
}

// wantsPartOfRun omits an agent that has another state in the cluster, because another run may use it.
func (p *Plan) wantsPartOfRun(ctx context.Context, e snapshot.Entry, search thread.RunSearch) (bool, error) {
	v, state, err := p.rebuild(ctx, e.ID, p.req.Selector)
	if v == nil || !search.Matches(v.Version, state) {
		return false, err
	}
	to, err := p.show(ctx, e.ID)
	s := &Step{To: to, Version: v}
	if err != nil || (to.Version != nil && !s.IsUnchanged()) {
		return false, err
	}
	return true, p.checkPart(ctx, s)
}

// checkPart predicts whether an owner or the caller's role would prevent the restore of a part.
func (p *Plan) checkPart(ctx context.Context, s *Step) error {
	if s.IsUnchanged() {
		return nil
	}
	return p.checkAccess(ctx, s)
}

// skips reports whether err concerns only one part, and then notes it. Such a part must not prevent the restore
// of the named agent.
func (p *Plan) skips(err error) bool {
	causes := []error{hawser.ErrVersionGone, hawser.ErrNotFound, hawser.ErrFenced, hawser.ErrPermissionDenied}
	isSkipped := slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
	if isSkipped {
		p.notef("warning: skipped a part of the conversation: %s", err)
	}
	return isSkipped
}
