// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/versiontime"
	"github.com/hawserdb/hawser/snapshot"
)

// concurrency is the number of agents that a plan reads at once.
const concurrency = 16

// selectEntries returns the entries that the request names. An empty selection is an error.
func (p *Plan) selectEntries() ([]snapshot.Entry, error) {
	if p.req.Agent != "" {
		id, err := hawser.NewAgentID(p.conn.Namespace(), p.req.Agent)
		if err != nil {
			return nil, err
		}
		p.req.Agent = id.Name
		e, err := archiveview.Of(p.archive).LiveEntry(id)
		return []snapshot.Entry{e}, err
	}
	prefix, err := hawser.NewPrefix(p.req.Prefix)
	if err != nil {
		return nil, err
	}
	p.req.Prefix = strings.TrimSuffix(prefix, "/")
	entries, deleted, err := p.entriesBelow(prefix)
	if err != nil {
		return nil, err
	}
	if len(deleted) > 0 && (!p.req.At.IsZero() || p.req.As != "") {
		p.notef(`skipped agents that were deleted before the archive was created: %s; try "hawser agent undelete", or select an earlier backup with --until`, thread.List(deleted))
	}
	if len(entries) == 0 {
		return nil, archiveview.NoAgentsError(p.conn.Namespace(), prefix)
	}
	return entries, nil
}

// entriesBelow returns the archive's live agents at or below a prefix, and the ids of the deleted agents.
func (p *Plan) entriesBelow(prefix string) (live []snapshot.Entry, deleted []string, _ error) {
	for e, err := range p.archive.Agents(p.conn.Namespace(), prefix) {
		switch {
		case err != nil:
			return nil, nil, err
		case e.Live == 0:
			deleted = append(deleted, e.ID.String())
		default:
			live = append(live, e)
		}
	}
	return live, deleted, nil
}

// planSteps adds a step for each entry and each part of its conversation, unless it lacks the selected version.
func (p *Plan) planSteps(ctx context.Context, entries []snapshot.Entry) error {
	entries, partsAt, err := p.withConversation(ctx, entries)
	if err != nil {
		return err
	}
	targets, clusterErr := p.findTargets(ctx, entries)
	isNested := nestedNames(entries)
	tooNew := 0
	for i, e := range entries {
		which := p.req.Selector
		if e.ID.Name != p.req.Agent {
			which = Selector{At: partsAt}
		}
		v, _, err := p.rebuild(ctx, e.ID, which)
		switch {
		case errors.Is(err, versiontime.ErrTooEarly) && e.ID.Name != p.req.Agent:
			tooNew++
		case errors.Is(err, hawser.ErrVersionGone) && p.req.Agent == "" && canSkip(p.archive, e, isNested[e.ID.Name]):
			p.notef("warning: skipped %s", err)
		case err != nil:
			return err
		case clusterErr == nil:
			p.Steps = append(p.Steps, &Step{From: e.ID, Version: v, To: targets[i], Planned: targets[i]})
		}
	}
	if tooNew == 1 {
		p.notef("skipped 1 agent with no archived version from that time")
	} else if tooNew > 1 {
		p.notef("skipped %d agents with no archived version from that time", tooNew)
	}
	return clusterErr // the archive's errors take precedence
}

// findTargets describes the agents that receive the entries. Call it before rebuilding the versions, which
// can take minutes, so that a save in the meantime causes a conflict instead of being overwritten.
func (p *Plan) findTargets(ctx context.Context, entries []snapshot.Entry) ([]hawser.Agent, error) {
	targets := make([]hawser.Agent, len(entries))
	for i, e := range entries {
		id, err := hawser.NewAgentID(e.ID.Namespace, p.renamed(e.ID.Name))
		if err != nil {
			return nil, err
		}
		targets[i].ID = id
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	err := async.Each(len(targets), concurrency, func(i int) (err error) {
		if targets[i], err = p.show(ctx, targets[i].ID); err != nil {
			cancel(err) // otherwise each further read would wait for a dead cluster
		}
		return context.Cause(ctx)
	})
	return targets, err
}

// renamed returns the name that an archived agent gets in the cluster.
func (p *Plan) renamed(name string) string {
	switch {
	case p.req.As == "":
		return name
	case p.req.Agent == "":
		return strings.TrimSuffix(p.req.As, "/") + strings.TrimPrefix(name, p.req.Prefix)
	case p.req.Agent == name:
		return p.req.As
	}
	return layout.SubgraphPrefix(p.req.As) + strings.TrimPrefix(name, layout.SubgraphPrefix(p.req.Agent))
}

// rebuild returns a version of an agent and its verified content. It rejects agent names that a
// cluster would not accept.
func (p *Plan) rebuild(ctx context.Context, id hawser.AgentID, which Selector) (*snapshot.Version, []byte, error) {
	if valid, err := hawser.NewAgentID(id.Namespace, id.Name); err != nil || valid != id {
		return nil, nil, errors.Join(fmt.Errorf("invalid agent name %q in the archive", id.String()), err)
	}
	h, err := archiveview.Of(p.archive).ReadableHistory(id, p.req.Note)
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return nil, nil, err
	}
	if !which.At.IsZero() {
		v, err := archiveview.Of(p.archive).VersionAt(ctx, id, which.At)
		if err != nil {
			return nil, nil, err
		}
		which.Number = v.Number
	}
	v, state, err := archiveview.Rebuild(ctx, h, which.Number, fmt.Sprint(hawser.Suggest("--agent", nil, id.Name))+" ")
	if err != nil && hawser.CodeOf(err) != hawser.CodeNotFound {
		err = fmt.Errorf("agent %q: %w", id.String(), err)
	}
	return v, state, err
}

// canSkip reports whether a restore of several entries can omit e. A LangGraph thread and its
// subgraphs must be restored to the same time.
func canSkip(a *snapshot.Archive, e snapshot.Entry, isNested bool) bool {
	h, err := a.History(e)
	if err != nil {
		return false
	}
	v, err := h.Version(e.Live)
	if err != nil {
		return false
	}
	return v.ContentType != thread.ContentType || !isNested
}

// nestedNames returns the entries whose names make them the thread or a subgraph of another entry.
func nestedNames(entries []snapshot.Entry) map[string]bool {
	exists := map[string]bool{}
	for _, e := range entries {
		exists[e.ID.Name] = true
	}
	isNested := map[string]bool{}
	for name := range exists {
		if parent := layout.Parent(name); exists[parent] && layout.IsSubgraph(parent, name) {
			isNested[parent] = true
			isNested[name] = true
		}
	}
	return isNested
}
