// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/snapshot"
)

// mayHaveDistantParts reports whether the agents at or below a name may belong to conversations that have
// agents elsewhere.
func mayHaveDistantParts(name string) bool {
	_, isThread := layout.Of(name)
	_, hasCompanions := layout.CompanionsOf(name)
	isOfServer := name == layout.Checkpoints || thread.IsBelow(name, layout.ServerPrefix)
	return isThread || hasCompanions || isOfServer || len(thread.RunSearches([]string{name})) > 0
}

// isArchivedTask reports whether --agent names a task of A2A.
func isArchivedTask(c *cli.Context, a *snapshot.Archive) bool {
	name := c.String(cmdutil.FlagAgent)
	if !layout.MayHaveCustomLayout(name) {
		return false
	}
	e := newEvidence(c.String(cmdutil.FlagNamespace), []string{name})
	e.inspect(a)
	return e.of(name).isTask
}

// archivedConversation returns the other archived agents of the conversation that an agent belongs to: those
// that a purge of the agent would remove or name. Other runs of the Workflow SDK may use the agents in shared.
func archivedConversation(a *snapshot.Archive, id hawser.AgentID) (own, shared []snapshot.Entry, _ error) {
	if !mayHaveDistantParts(id.Name) && !layout.MayHaveCustomLayout(id.Name) {
		return nil, nil, nil
	}
	set := newPurgeSet(id.Namespace, []string{id.Name})
	set.inspect(a)
	for e, err := range a.Agents(id.Namespace, "") {
		switch {
		case err != nil:
			return nil, nil, err
		case e.Live == 0 || e.ID == id:
		case set.of(e.ID.Name).isOfRun:
			shared = append(shared, e)
		case set.isPurged(e.ID) || set.kept[e.ID.Name]:
			own = append(own, e)
		}
	}
	return own, shared, nil
}

// restoresConversation reports whether the restore of the agent in --agent includes its whole conversation.
// A version number and a new name apply to only one agent with its subgraphs.
func restoresConversation(c *cli.Context, name string) bool {
	if c.String(cmdutil.FlagAgent) == "" || c.IsSet(cmdutil.FlagVersion) || c.String(flagAs) != "" {
		return false
	}
	if t, ok := layout.Of(name); ok {
		return t.IsNamedBy(name)
	}
	_, isPart := layout.RootOfPart(name)
	return !isPart
}

// withConversation is like [withSubgraphs], but adds all parts of the conversation that --agent names.
func withConversation(
	env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, conn *client.Client, entries []snapshot.Entry, at time.Time,
) ([]snapshot.Entry, time.Time, error) {
	named := entries[0]
	if !restoresConversation(c, named.ID.Name) {
		return withSubgraphs(env, c, a, entries, at)
	}
	own, shared, err := archivedConversation(a, named.ID)
	if err != nil {
		return nil, at, err
	}
	selector := partSelector{env: env, c: c, archive: a, conn: conn, at: at}
	if len(shared) > 0 {
		entries, err = selector.withPartsOfRun(named, shared)
		return entries, at, err
	}
	if len(own) == 0 {
		return withSubgraphs(env, c, a, entries, at)
	}
	v, _, err := rebuild(c.Context, env, a, named, versionSelector{at: at})
	if err != nil {
		return nil, at, err
	}
	if v.ContentType == thread.ContentType && !isOfServer(named.ID.Name) {
		return withSubgraphs(env, c, a, entries, at)
	}
	entries, err = selector.withPartsOfThread(named, own)
	return entries, at, err
}

// isKeptIfLive reports whether the restore of the server's thread only creates an agent, and never replaces
// it. The old record of a finished run would execute that run again.
func isKeptIfLive(name string) bool {
	prefixes := []string{layout.Runs, layout.Work, layout.LargeEvents, layout.Timers}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return thread.IsBelow(name, prefix) })
}
