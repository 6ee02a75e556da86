// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"errors"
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

// withSubgraphs adds the archived subgraphs if --agent names a LangGraph thread. It also returns the
// time to restore them to. The zero time selects their newest versions.
func withSubgraphs(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, entries []snapshot.Entry, at time.Time) ([]snapshot.Entry, time.Time, error) {
	if c.String(cmdutil.FlagAgent) == "" {
		return entries, at, nil
	}
	root := entries[0]
	var below []snapshot.Entry
	for e, err := range a.Agents(root.ID.Namespace, strings.TrimSuffix(layout.SubgraphPrefix(root.ID.Name), "/")) {
		if err != nil {
			return nil, at, err
		}
		if e.Live != 0 && layout.IsSubgraph(root.ID.Name, e.ID.Name) {
			below = append(below, e)
		}
	}
	if len(below) == 0 {
		return entries, at, nil
	}
	v, _, err := rebuild(c.Context, env, a, root, versionSelector{c.Uint64(cmdutil.FlagVersion), at})
	if err != nil || v.ContentType != thread.ContentType {
		return entries, at, err
	}
	if at.IsZero() && v.Number != root.Live {
		at = v.CreatedAt
	}
	return append(below, root), at, nil
}

// emptyLaterSubgraphs empties the subgraphs of a restored thread that the restore does not cover,
// because they were created later. restored holds the names of all agents that the restore covers.
func emptyLaterSubgraphs(c *cli.Context, conn *client.Client, name string, restored map[string]bool) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagTimeout))
	defer cancel()
	heads, err := thread.Subgraphs(ctx, conn, name)
	for _, head := range slices.DeleteFunc(heads, func(v hawser.Version) bool { return restored[v.Agent.Name] || thread.IsEmpty(v) }) {
		ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagTimeout))
		_, failure := thread.Empty(ctx, conn, head)
		cancel()
		err = errors.Join(err, failure)
	}
	return err
}

// maxServedAttempts is the max number of attempts to restore a record of the LangGraph server.
const maxServedAttempts = 5

// retryIfServed calls restore, and repeats it after a conflict on a record of the LangGraph server. The
// server saves its records in response to an earlier restore, and when a timer is due.
func retryIfServed(c *cli.Context, conn *client.Client, to target, restore func(target) (RestoredView, error)) (RestoredView, error) {
	for attempt := 1; ; attempt++ {
		one, err := restore(to)
		if !errors.Is(err, hawser.ErrConflict) || !layout.HasDerivedTags(to.id.Name) || attempt == maxServedAttempts {
			return one, err
		}
		if to, err = findTarget(c, conn, to.id); err != nil {
			return one, err
		}
	}
}
