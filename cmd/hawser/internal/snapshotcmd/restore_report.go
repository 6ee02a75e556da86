// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/snapshot"
)

// warnAboutErased names the entries that the cluster has purged since the archive was created.
func warnAboutErased(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, conn *client.Client, entries []snapshot.Entry) {
	var erased []string
	for _, e := range entries {
		if isErased(c, conn, e, a.Header().CreatedAt) {
			erased = append(erased, e.ID.Name)
		}
	}
	if len(erased) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: warning: the restore brings back agents that were purged: %s; "+
			"if they must stay erased, purge them again, and also from the archive with \"hawser snapshot purge\"\n", cmdutil.Escape(thread.List(erased)))
	}
}

func isErased(c *cli.Context, conn *client.Client, e snapshot.Entry, archivedAt time.Time) bool {
	ctx, cancel := cmdutil.TransferContext(c)
	defer cancel()
	agent := conn.Agent(e.ID.Name)
	if info, _ := agent.Show(ctx); info.Version != nil && info.CreatedAt.Before(archivedAt) { // this avoids reading the state
		return false
	}
	_, err := agent.Restore(ctx, client.AtVersion(e.Live))
	return hawser.ReasonOf(err) == hawser.ReasonPurged
}

// warnAboutReused names the server's threads that the restore replaces with another thread of the same id.
func warnAboutReused(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, conn *client.Client, selected []*restoredAgent) {
	var reused []string
	for _, one := range selected {
		t, _ := layout.Of(one.to.id.Name)
		if t.Kind != layout.Server || !t.IsNamedBy(one.to.id.Name) || one.to.has(one.version) {
			continue
		}
		live, err := conn.Agent(t.Root()).Restore(c.Context, client.WithoutMessages())
		if err != nil {
			continue
		}
		began := thread.CreatedAt(live.State)
		isOther := one.from == one.to.id && one.version.CreatedAt.Before(began)
		if one.to.id.Name == t.Root() {
			e, _ := a.Agent(one.from) // rebuild rejects an empty entry
			_, archived, err := rebuild(c.Context, env, a, e, versionSelector{number: one.version.Number})
			isOther = err == nil && !thread.CreatedAt(archived).Equal(began)
		}
		if isOther {
			reused = append(reused, t.Root())
		}
	}
	if slices.Sort(reused); len(reused) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: warning: the restore replaces other threads that have the same ids, and the histories will show both conversations: %s\n",
			cmdutil.Escape(thread.List(slices.Compact(reused))))
	}
}

// finishThreads notifies the LangGraph server of its restored threads, and names the agents of the
// conversations that the restore has not covered.
func finishThreads(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, conn *client.Client, done []RestoredView) {
	var names []string
	for _, one := range done {
		names = append(names, one.Agent)
	}
	if len(names) == 0 {
		return
	}
	if !c.Bool(cmdutil.FlagDryRun) {
		thread.Wake(c.Context, conn, names...)
	}
	find := restOfPrefix
	if c.String(cmdutil.FlagAgent) != "" {
		find = restOfAgent
	}
	rest, err := find(c, a, conn, done)
	if err != nil {
		cmdutil.Notef(env.Stderr, "hawser: warning: the check for other agents of the same threads has failed: %s\n", cmdutil.Escape(err.Error()))
	}
	if slices.Sort(rest); len(rest) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: warning: the restore covers only a part of a thread, which also has these agents: %s; restore them to the same time\n",
			cmdutil.Escape(thread.List(slices.Compact(rest))))
	}
}

// restOfAgent returns the live and archived agents of the conversation of --agent that are not restored.
func restOfAgent(c *cli.Context, a *snapshot.Archive, conn *client.Client, done []RestoredView) ([]string, error) {
	source := conn.Agent(c.String(cmdutil.FlagAgent)).ID()
	target := cmp.Or(c.String(flagAs), source.Name)
	own, shared, archiveErr := archivedConversation(a, source)
	members, clusterErr := thread.Members(c.Context, conn, target)
	var others []string
	for _, one := range done {
		if one.Agent != target {
			others = append(others, one.Agent)
		}
	}
	ofChildren, childErr := archivedPartsOfRuns(a, source.Namespace, others)
	isLeft := map[string]bool{}
	for _, e := range slices.Concat(own, shared, ofChildren) {
		isLeft[e.ID.Name] = true
	}
	for _, m := range thread.Live(members) {
		isEmptied := thread.IsEmpty(*m.Live.Version) || layout.IsSubgraph(target, m.Name)
		isKept := isKeptIfLive(m.Name) && restoresConversation(c, source.Name)
		isLeft[m.Name] = !isEmptied && !isKept
	}
	for _, one := range done {
		isLeft[one.Agent] = false
		isLeft[strings.TrimPrefix(one.FromAgent, source.Namespace+"/")] = false
	}
	maps.DeleteFunc(isLeft, func(_ string, is bool) bool { return !is })
	return slices.Collect(maps.Keys(isLeft)), errors.Join(archiveErr, childErr, clusterErr)
}

// restOfPrefix returns the live agents and the archived roots of the restored threads that are outside of --prefix.
func restOfPrefix(c *cli.Context, a *snapshot.Archive, conn *client.Client, done []RestoredView) ([]string, error) {
	prefix := cmp.Or(c.String(flagAs), c.String(cmdutil.FlagPrefix))
	isCovered := func(name string) bool { return thread.IsBelow(name, prefix) }
	var names, rest []string
	for _, one := range done {
		names = append(names, one.Agent)
		rest = append(rest, archivedRoots(a, one.Namespace, one.Agent)...)
	}
	members, err := thread.Rest(c.Context, conn, names, isCovered)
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
