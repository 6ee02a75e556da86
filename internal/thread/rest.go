// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/thread/layout"
)

// RestOf returns the agents of a conversation that [Delete] or [Undelete] of one name does not reach. Call
// it before a purge, because only the content type of a subgraph links the subgraph to its thread.
func RestOf(ctx context.Context, c *client.Client, name string) ([]Member, error) {
	if t, ok := layout.Of(name); ok && t.IsNamedBy(name) {
		return nil, nil
	}
	members, err := Members(ctx, c, name)
	if err != nil {
		return nil, err
	}
	if len(members) > 0 {
		return slices.DeleteFunc(members, func(m Member) bool { return m.Name == name || layout.IsSubgraph(name, m.Name) }), nil
	}
	transcripts, err := listLines(ctx, c, layout.SubagentsOf(name))
	if err != nil {
		return nil, err
	}
	companions, err := Companions(ctx, c, []string{name})
	return append(transcripts, companions...), err
}

// Companions returns the agents with the observations of Mastra's threads, below any prefix, and with the
// push configurations of A2A's tasks. It ignores the names of other agents.
func Companions(ctx context.Context, c *client.Client, names []string) (found []Member, _ error) {
	var mu sync.Mutex // guards found
	err := each(ctx, names, func(ctx context.Context, name string) error {
		prefix, ok := layout.CompanionsOf(name)
		if !ok {
			return nil
		}
		members, err := listLines(ctx, c, prefix)
		mu.Lock()
		defer mu.Unlock()
		found = append(found, members...)
		return err
	})
	slices.SortFunc(found, byName)
	return found, err
}

// SharedWarning is the format of the warning about the result of [SharedPrefixes].
const SharedWarning = "conversations share data, such as the user: state of ADK and the indexes and working memory of Mastra; " +
	"these prefixes are not erased: %s"

// SharedPrefixes returns the sorted prefixes of the data that the named conversations share with other
// conversations, as [layout.SharedBy] defines it. It ignores the names of other agents.
func SharedPrefixes(ctx context.Context, c *client.Client, names []string) (prefixes []string, _ error) {
	candidates := map[layout.Shared]bool{}
	for _, name := range names {
		for _, shared := range layout.SharedBy(name) {
			candidates[shared] = true
		}
	}
	var mu sync.Mutex // guards prefixes
	err := each(ctx, slices.Collect(maps.Keys(candidates)), func(ctx context.Context, shared layout.Shared) error {
		exists, err := isStored(ctx, c, shared)
		mu.Lock()
		defer mu.Unlock()
		if exists {
			prefixes = append(prefixes, shared.Name)
		}
		return err
	})
	slices.Sort(prefixes)
	return prefixes, err
}

// isStored reports whether a live or deleted agent stores shared data.
func isStored(ctx context.Context, c *client.Client, shared layout.Shared) (bool, error) {
	if !shared.IsPrefix {
		return hasType(ctx, c, shared.Name, "application/json")
	}
	sample, err := listLines(ctx, c, shared.Name, client.Limit(1))
	return len(sample) > 0, err
}

// HasCustomPrefix reports whether a live or deleted agent is a LangGraph thread outside of the default
// prefix. The nodes cannot recognize the subgraphs of such a thread in backups.
func HasCustomPrefix(ctx context.Context, c *client.Client, name string) (bool, error) {
	if layout.Parent(name) == layout.Checkpoints {
		return false, nil
	}
	return hasType(ctx, c, name, ContentType)
}

// listLines lists the live and deleted agents at or below a prefix that have the type [layout.LinesType].
// It returns no agents if the caller may read none of them, or if the prefix is too long for a name.
func listLines(ctx context.Context, c *client.Client, prefix string, options ...client.ListOption) (found []Member, _ error) {
	members, err := listBelow(ctx, c, prefix, withTrash, options...)
	if isHidden(err) {
		return nil, nil
	}
	for i := 0; i < len(members) && err == nil; i++ {
		var isLines bool
		if isLines, err = hasType(ctx, c, members[i].Name, layout.LinesType); isLines {
			found = append(found, members[i])
		}
	}
	return found, err
}
