// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/hint"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/snapshot"
)

// warnAboutErased names the agents that the cluster has purged since the archive was created.
func (p *Plan) warnAboutErased(ctx context.Context) {
	var erased []string
	for _, s := range p.Steps {
		if p.isErased(ctx, s) {
			erased = append(erased, s.From.Name)
		}
	}
	if len(erased) > 0 {
		p.notef("warning: the restore brings back agents that were purged: %s; "+
			"if they must stay erased, purge them again, and also from the archive with \"hawser snapshot purge\"", thread.List(erased))
	}
}

func (p *Plan) isErased(ctx context.Context, s *Step) bool {
	ctx, cancel := p.transferContext(ctx)
	defer cancel()
	agent := p.conn.Agent(s.From.Name)
	info := s.To
	if s.From != s.To.ID {
		info, _ = agent.Show(ctx)
	}
	if info.Version != nil && info.CreatedAt.Before(p.archive.Header().CreatedAt) { // this avoids reading the state
		return false
	}
	_, err := agent.Restore(ctx, client.AtVersion(s.Version.Number))
	return hawser.ReasonOf(err) == hawser.ReasonPurged
}

// checkNotReused rejects a restore that replaces one of the server's threads with another thread of the same id,
// unless the restore is forced. The two threads may belong to different users.
func (p *Plan) checkNotReused(ctx context.Context) error {
	var reused []string
	for _, s := range p.Steps {
		t, _ := layout.Of(s.To.ID.Name)
		if t.Kind != layout.Server || !t.IsNamedBy(s.To.ID.Name) || s.IsUnchanged() {
			continue
		}
		live, err := p.conn.Agent(t.Root()).Restore(ctx, client.WithoutMessages())
		if err != nil {
			continue
		}
		began := thread.CreatedAt(live.State)
		isOther := s.From == s.To.ID && s.Version.CreatedAt.Before(began)
		if s.To.ID.Name == t.Root() {
			_, archived, err := p.rebuild(ctx, s.From, Selector{Number: s.Version.Number})
			isOther = err == nil && !thread.CreatedAt(archived).Equal(began)
		}
		if isOther {
			reused = append(reused, t.Root())
		}
	}
	if len(reused) == 0 {
		return nil
	}
	slices.Sort(reused)
	danger := "the restore replaces other threads that have the same ids, and the histories will show both conversations: " + thread.List(slices.Compact(reused))
	if !p.req.Force {
		return hint.Addf(hawser.Errorf(hawser.CodeConflict, "restore", reused[0], "%s", danger),
			"restore the checkpoints with --as langgraph/NEW_ID, or add --force if the threads belong to the same user")
	}
	p.notef("warning: %s", danger)
	return nil
}

// warnAboutRest names the agents of the conversations that the restore does not cover.
func (p *Plan) warnAboutRest(ctx context.Context) {
	find := p.restOfPrefix
	if p.req.Agent != "" {
		find = p.restOfAgent
	}
	rest, err := find(ctx)
	if err != nil {
		p.notef("warning: the check for other agents of the same threads has failed: %s", err)
	}
	if slices.Sort(rest); len(rest) > 0 {
		p.notef("warning: the restore covers only a part of a thread, which also has these agents: %s; restore them to the same time", thread.List(slices.Compact(rest)))
	}
}

// restOfAgent returns the live and archived agents of the conversation of --agent that are not restored.
func (p *Plan) restOfAgent(ctx context.Context) ([]string, error) {
	source := p.conn.Agent(p.req.Agent).ID()
	target := cmp.Or(p.req.As, source.Name)
	own, shared, archiveErr := archivedConversation(p.archive, source)
	members, clusterErr := thread.Members(ctx, p.conn, target)
	others := slices.DeleteFunc(p.names(), func(name string) bool { return name == target })
	ofChildren, childErr := archivedPartsOfRuns(p.archive, source.Namespace, others)
	isLeft := map[string]bool{}
	for _, e := range slices.Concat(own, shared, ofChildren) {
		isLeft[e.ID.Name] = true
	}
	for _, m := range thread.Live(members) {
		isEmptied := thread.IsEmpty(*m.Live.Version) || layout.IsSubgraph(target, m.Name)
		isKept := isKeptIfLive(m.Name) && p.restoresConversation()
		isLeft[m.Name] = !isEmptied && !isKept
	}
	for _, s := range p.Steps {
		isLeft[s.To.ID.Name] = false
		isLeft[s.From.Name] = false
	}
	maps.DeleteFunc(isLeft, func(_ string, is bool) bool { return !is })
	return slices.Collect(maps.Keys(isLeft)), errors.Join(archiveErr, childErr, clusterErr)
}

// restOfPrefix returns the live agents and the archived roots of the restored threads that are outside of --prefix.
func (p *Plan) restOfPrefix(ctx context.Context) ([]string, error) {
	prefix := cmp.Or(p.req.As, p.req.Prefix)
	isCovered := func(name string) bool { return thread.IsBelow(name, prefix) }
	var rest []string
	for _, s := range p.Steps {
		rest = append(rest, archivedRoots(p.archive, s.From.Namespace, s.To.ID.Name)...)
	}
	members, err := thread.Rest(ctx, p.conn, p.names(), isCovered)
	return slices.DeleteFunc(append(rest, thread.Names(thread.Live(members))...), isCovered), err
}

// archivedRoots returns the record and the checkpoints of the thread that name belongs to, if the archive
// has them. The cluster may have lost them.
func archivedRoots(a *snapshot.Archive, namespace, name string) []string {
	return slices.DeleteFunc(layout.RootsOf(name), func(root string) bool {
		e, err := a.Agent(hawser.AgentID{Namespace: namespace, Name: root})
		return err != nil || e.Live == 0
	})
}
