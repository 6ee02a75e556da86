// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/thread/layout"
)

// Forks returns the live and deleted copies of the checkpoints of the server's thread that name belongs to,
// without their subgraphs. It omits the copies that have become threads of the server, and those that are
// older than the thread's record, because both may belong to another person.
func Forks(ctx context.Context, c *client.Client, name string) ([]string, error) {
	t, ok := layout.Of(name)
	if !ok || t.Kind != layout.Server {
		return nil, nil
	}
	tagged, err := listOfType(ctx, c, "", ContentType, client.HasTags(t.Tag()))
	if hawser.ReasonOf(err) == hawser.ReasonFeatureLevel { // no agent has tags
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	record, err := show(ctx, c.Agent(t.Root()))
	if err != nil {
		return nil, err
	}
	forks, err := filter(ctx, tagged, func(ctx context.Context, m Member) (bool, error) {
		isSubgraph := memberNamed(tagged, layout.Parent(m.Name)).Name != ""
		isReplaced := m.Live == nil && m.Deleted.Recreated
		if t.Contains(m.Name) || isSubgraph || isReplaced || m.existedAt().Before(record.CreatedAt) {
			return false, nil
		}
		_, isServed, err := resolve(ctx, c, m.Name)
		return !isServed, err
	})
	return Names(sortedByName(forks)), err
}

// existedAt returns the earliest time at which a listing shows the agent to have existed.
func (m Member) existedAt() time.Time {
	if m.Live == nil {
		return m.Deleted.DeletedAt
	}
	return m.Live.CreatedAt
}
