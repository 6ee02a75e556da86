// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/archivethread"
	"github.com/hawserdb/hawser/internal/app/rewind"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/versiontime"
	"github.com/hawserdb/hawser/snapshot"
)

// MayHaveDistantParts reports whether the agents at or below a name may belong to conversations that have
// agents elsewhere.
func MayHaveDistantParts(name string) bool {
	_, isThread := layout.Of(name)
	_, hasCompanions := layout.CompanionsOf(name)
	isOfServer := name == layout.Checkpoints || thread.IsBelow(name, layout.ServerPrefix)
	return isThread || hasCompanions || isOfServer || len(thread.RunSearches([]string{name})) > 0
}

// IsTask reports whether an archived agent is a task of A2A.
func IsTask(a *snapshot.Archive, namespace, name string) bool {
	if !layout.MayHaveCustomLayout(name) {
		return false
	}
	set := archivethread.NewSet(namespace, []string{name})
	set.Inspect(a)
	return set.IsTask(name)
}

// archivedConversation returns the other archived agents of the conversation that an agent belongs to: those
// that a purge of the agent would remove or name. Other runs of the Workflow SDK may use the agents in shared.
func archivedConversation(a *snapshot.Archive, id hawser.AgentID) (own, shared []snapshot.Entry, _ error) {
	if !MayHaveDistantParts(id.Name) && !layout.MayHaveCustomLayout(id.Name) {
		return nil, nil, nil
	}
	set := archivethread.NewSet(id.Namespace, []string{id.Name})
	set.Inspect(a)
	for e, err := range a.Agents(id.Namespace, "") {
		switch {
		case err != nil:
			return nil, nil, err
		case e.Live == 0 || e.ID == id:
		case set.IsOfRun(e.ID.Name):
			shared = append(shared, e)
		case set.IsOfThread(e.ID):
			own = append(own, e)
		}
	}
	return own, shared, nil
}

// restoresConversation reports whether the restore of the agent in --agent includes its whole conversation.
// A version number and a new name apply to only one agent with its subgraphs.
func (p *Plan) restoresConversation() bool {
	name := p.req.Agent
	if p.req.HasNumber || p.req.As != "" {
		return false
	}
	if t, ok := layout.Of(name); ok {
		return t.IsNamedBy(name)
	}
	_, isPart := layout.RootOfPart(name)
	return !isPart
}

// withConversation is like [Plan.withBelow], but adds all parts of the conversation that --agent names.
func (p *Plan) withConversation(ctx context.Context, entries []snapshot.Entry) ([]snapshot.Entry, time.Time, error) {
	named, at := entries[0], p.req.At
	if p.req.Agent == "" {
		return entries, at, nil
	}
	if !p.restoresConversation() {
		return p.withBelow(ctx, named)
	}
	own, shared, err := archivedConversation(p.archive, named.ID)
	if err != nil {
		return nil, at, err
	}
	if len(shared) > 0 {
		entries, err = p.withPartsOfRun(ctx, named, shared)
		return entries, at, err
	}
	if len(own) == 0 {
		return p.withBelow(ctx, named)
	}
	v, _, err := p.rebuild(ctx, named.ID, p.req.Selector)
	if err != nil {
		return nil, at, err
	}
	if v.ContentType == thread.ContentType && !archivethread.IsOfServer(named.ID.Name) {
		return p.withBelow(ctx, named)
	}
	entries, err = p.withPartsOfThread(ctx, named, own)
	return entries, at, err
}

// isKeptIfLive reports whether the restore of the server's thread only creates an agent, and never replaces
// it. The old record of a finished run would execute that run again.
func isKeptIfLive(name string) bool {
	prefixes := []string{layout.Runs, layout.Work, layout.LargeEvents, layout.Timers}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return thread.IsBelow(name, prefix) })
}

// withBelow returns root, preceded by the subgraphs of a LangGraph thread or the missing children of a run. It
// also returns the time to restore them to. The zero time selects their newest versions.
func (p *Plan) withBelow(ctx context.Context, root snapshot.Entry) ([]snapshot.Entry, time.Time, error) {
	at := p.req.At
	below, _, err := p.entriesBelow(strings.TrimSuffix(layout.SubgraphPrefix(root.ID.Name), "/"))
	below = slices.DeleteFunc(below, func(e snapshot.Entry) bool { return e.ID == root.ID })
	if len(below) == 0 {
		return []snapshot.Entry{root}, at, err
	}
	v, _, err := p.rebuild(ctx, root.ID, p.req.Selector)
	if err != nil {
		return nil, at, err
	}
	if v.ContentType != thread.ContentType {
		below, err = p.missingChildren(ctx, below, p.req.As == "" && rewind.IsRun(root.ID.Name, v.Version))
		return append(below, root), at, err
	}
	if at.IsZero() && v.Number != root.Live {
		at = v.CreatedAt
	}
	below = slices.DeleteFunc(below, func(e snapshot.Entry) bool { return !layout.IsSubgraph(root.ID.Name, e.ID.Name) })
	return append(below, root), at, nil
}

// missingChildren returns the agents below a run that the cluster lacks. Below any other agent, it only reports them.
func (p *Plan) missingChildren(ctx context.Context, below []snapshot.Entry, isRun bool) (children []snapshot.Entry, _ error) {
	var left []string
	for _, e := range slices.Backward(below) { // a name precedes the agents below it
		to, err := p.show(ctx, hawser.AgentID{Namespace: e.ID.Namespace, Name: p.renamed(e.ID.Name)})
		if err == nil && to.Version == nil && isRun {
			_, err = p.wantsPartOfThread(ctx, e)
		}
		switch {
		case to.Version != nil || errors.Is(err, versiontime.ErrTooEarly):
		case !isRun || p.skips(err):
			left = append(left, e.ID.Name)
		case err != nil:
			return nil, err
		default:
			children = append(children, e)
		}
	}
	p.Report = rewind.MissingBelow(p.conn.Agent(p.renamed(p.req.Agent)).ID().Name, left, "--prefix includes them")
	return children, nil
}
