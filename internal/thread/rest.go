// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"path"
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
	observations, err := Observations(ctx, c, []string{name})
	return append(transcripts, observations...), err
}

// Observations returns the agents with the observations of Mastra's threads, below any prefix. It ignores
// the names of other agents.
func Observations(ctx context.Context, c *client.Client, names []string) (found []Member, _ error) {
	var mu sync.Mutex // guards found
	err := each(ctx, names, func(ctx context.Context, name string) error {
		prefix, ok := layout.MastraPrefix(name)
		if !ok {
			return nil
		}
		members, err := listLines(ctx, c, layout.ObservationsOf(prefix, path.Base(name)))
		mu.Lock()
		defer mu.Unlock()
		found = append(found, members...)
		return err
	})
	slices.SortFunc(found, byName)
	return found, err
}

// SharedPrefixes returns the prefixes of the agents that Mastra's threads share with other threads: the
// indexes, which contain ids, and the memory of resources. It ignores the names of other agents.
func SharedPrefixes(ctx context.Context, c *client.Client, names []string) (shared []string, _ error) {
	var candidates []string
	for _, name := range names {
		if prefix, ok := layout.MastraPrefix(name); ok && !slices.Contains(candidates, prefix+"/resources") {
			candidates = append(candidates, prefix+"/index/messages", prefix+"/index/resources", prefix+"/resources")
		}
	}
	for _, prefix := range candidates {
		sample, err := listLines(ctx, c, prefix, client.Limit(1))
		if err != nil {
			return nil, err
		}
		if len(sample) > 0 {
			shared = append(shared, prefix)
		}
	}
	return shared, nil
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
