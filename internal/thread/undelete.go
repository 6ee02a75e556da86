// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/thread/layout"
)

// Undelete undeletes an agent, and returns its newest version. If the agent's name means a whole thread
// (see [layout.Thread.IsNamedBy]), Undelete includes the agents that were deleted with the thread. For a
// LangGraph thread without the server, it includes the subgraphs.
func Undelete(ctx context.Context, c *client.Client, a *client.Agent) (hawser.Version, error) {
	name := a.ID().Name
	t, ok, err := resolve(ctx, c, name)
	var root hawser.Version
	if ok && err == nil && t.IsNamedBy(name) {
		root, err = undeleteThread(ctx, c, t)
	}
	if err != nil {
		return hawser.Version{}, err
	}
	head, err := undeleteCheckpoints(ctx, c, a)
	if errors.Is(err, hawser.ErrNotFound) && root.Number != 0 { // the thread has no checkpoints yet
		head, err = root, nil
	}
	if ok && err == nil {
		Wake(ctx, c, name)
	}
	return head, err
}

// undeleteThread undeletes a thread if its root is in the trash and has no successor. It returns the
// root's newest version, or zero if it has changed nothing.
func undeleteThread(ctx context.Context, c *client.Client, t layout.Thread) (hawser.Version, error) {
	members, err := membersOf(ctx, c, t, withTrash)
	if err != nil || len(members) == 0 || members[0].Name != t.Root() || members[0].Live != nil {
		return hawser.Version{}, err
	}
	since, err := deletionStart(ctx, c, t, *members[0].Deleted)
	if err != nil {
		return hawser.Version{}, err
	}
	var parts, scheduled []string // the server would discard a timer, or skip a cron's run, while the root is missing
	for _, m := range members[1:] {
		isScheduled := slices.ContainsFunc([]string{layout.Timers, layout.Crons}, func(prefix string) bool { return strings.HasPrefix(m.Name, prefix+"/") })
		switch {
		case m.Live != nil || m.Deleted.DeletedAt.Before(since):
		case isScheduled:
			scheduled = append(scheduled, m.Name)
		default:
			parts = append(parts, m.Name)
		}
	}
	undelete := func(ctx context.Context, name string) error {
		if _, err := c.Agent(name).Undelete(ctx); err != nil {
			return fmt.Errorf("undelete %s of thread %s: %w", name, t.Root(), err)
		}
		return nil
	}
	if err := each(ctx, parts, undelete); err != nil {
		return hawser.Version{}, err
	}
	root, err := c.Agent(t.Root()).Undelete(ctx)
	if err != nil {
		return hawser.Version{}, err
	}
	return root, each(ctx, scheduled, undelete)
}

// deletionStart returns the time at which the deletion of a thread began. Parts that were deleted earlier
// were deleted on their own. [Delete] begins with the root, but the server first saves a mark in it.
func deletionStart(ctx context.Context, c *client.Client, t layout.Thread, root hawser.DeletedAgent) (time.Time, error) {
	if t.Kind != layout.Server {
		return root.DeletedAt, nil
	}
	last, err := c.Agent(t.Root()).RestoreDeleted(ctx)
	if errors.Is(err, hawser.ErrNotFound) { // a node before 0.5.0 cannot read the trash, so include all parts
		return time.Time{}, nil
	}
	var record struct {
		IsDeleted bool `json:"is_deleted"`
	}
	if json.Unmarshal(last.State, &record) == nil && record.IsDeleted {
		return last.Version.CreatedAt, nil
	}
	return root.DeletedAt, err
}
