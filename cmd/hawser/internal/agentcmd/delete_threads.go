// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
)

const flagOrphans = "orphans"

// restOfPrefix returns the agents outside of --prefix that belong to the threads of a batch.
func restOfPrefix(c *cli.Context, conn *client.Client, b batch) ([]thread.Member, error) {
	rest, err := thread.Rest(c.Context, conn, b.names(), func(name string) bool { return thread.IsBelow(name, c.String(cmdutil.FlagPrefix)) })
	return rest, cmdutil.Explain(err, cmdutil.Endpoints(c))
}

// threadOfTagged returns the served thread to which an agent belongs. It reports whether a delete by that
// agent's tag takes the whole thread, which holds for every part except a timer.
func threadOfTagged(name string) (layout.Thread, bool) {
	t, ok := layout.Of(name)
	return t, ok && t.Kind == layout.Server && !strings.HasPrefix(name, layout.Timers+"/")
}

// onePerThread keeps one item for each thread of the server: the record, or else the checkpoints, or
// else the first part.
func onePerThread(items []batchItem) []batchItem {
	chosen := map[layout.Thread]string{}
	for _, item := range items {
		t, ok := threadOfTagged(item.Agent)
		if ok && (chosen[t] == "" || t.IsNamedBy(item.Agent) && chosen[t] != t.Root()) {
			chosen[t] = item.Agent
		}
	}
	return slices.DeleteFunc(items, func(item batchItem) bool {
		t, ok := threadOfTagged(item.Agent)
		return ok && chosen[t] != item.Agent
	})
}

// purgeOrphans purges the server's threads that have lost their record.
func purgeOrphans(env *cmdutil.Env, c *cli.Context, conn *client.Client, call cmdutil.Caller) error {
	roots, err := thread.Orphans(c.Context, conn)
	if err != nil {
		return cmdutil.Explain(err, cmdutil.Endpoints(c))
	}
	b := batch{verb: "purge", done: "purged", warning: "Each name stands for the checkpoints, runs and events of a thread. This cannot be undone."}
	for _, root := range roots {
		members, err := thread.Members(c.Context, conn, root)
		if err != nil {
			return cmdutil.Explain(err, cmdutil.Endpoints(c))
		}
		item := batchItem{Agent: root}
		for _, m := range members {
			part := itemOf(m)
			item.Versions, item.StoredSize = item.Versions+part.Versions, item.StoredSize+part.StoredSize
		}
		b.items = append(b.items, item)
	}
	b.change = func(ctx context.Context, item batchItem) error {
		if isOrphan, err := thread.IsOrphan(ctx, conn, item.Agent); err != nil {
			return err
		} else if !isOrphan {
			return skipError("the thread has changed after being listed; repeat the command")
		}
		return thread.Delete(ctx, conn, item.Agent, thread.Condition{Expect: new(uint64(0))}, true, func() error {
			return conn.Agent(item.Agent).Delete(ctx, client.Purge(), client.ExpectVersion(0))
		})
	}
	return executePurge(env, c, conn, call, b)
}

// itemOf returns the item for the live agent of m, or else for its deleted agent.
func itemOf(m thread.Member) batchItem {
	if m.Live == nil {
		return deletedItem(*m.Deleted)
	}
	return liveItem(*m.Live)
}

// deletedNames returns the names of the members that are only in the trash.
func deletedNames(members []thread.Member) []string {
	return thread.Names(slices.DeleteFunc(members, func(m thread.Member) bool { return m.Live != nil }))
}
