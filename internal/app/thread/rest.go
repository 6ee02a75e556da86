// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
)

const (
	// maxScanned is the number of agents after which a search of a whole namespace gives up.
	maxScanned = 20_000
	// maxSampled is the number of agents that a listing returns if some examples suffice.
	maxSampled = 100
)

// RestOf returns the agents of a conversation that [Delete] or [Undelete] of one name does not reach. Call
// it before a purge, because only the content type of a subgraph links the subgraph to its thread.
func RestOf(ctx context.Context, c *client.Client, name string) ([]Member, error) {
	members, err := Members(ctx, c, name)
	if err != nil {
		return nil, err
	}
	if t, ok := layout.Of(name); ok && t.IsNamedBy(name) && len(members) > 0 {
		return nil, nil
	}
	if len(members) > 0 {
		return slices.DeleteFunc(members, func(m Member) bool { return m.Name == name || layout.IsSubgraph(name, m.Name) }), nil
	}
	graphs, err := graphsOfMissing(ctx, c, name)
	if err != nil {
		return nil, err
	}
	transcripts, err := listOfType(ctx, c, layout.SubagentsOf(name), layout.LinesType)
	if err != nil {
		return nil, err
	}
	companions, err := Companions(ctx, c, []string{name})
	return slices.Concat(graphs, transcripts, companions), err
}

// BelongsTo reports whether an agent that [RestOf] has returned for name is a part of that agent. Otherwise
// name is itself a part, and the agent is its root or another part.
func BelongsTo(agent, name string) bool {
	companions, hasCompanions := layout.CompanionsOf(name)
	return strings.HasPrefix(agent, layout.SubgraphPrefix(name)) || (hasCompanions && IsBelow(agent, companions))
}

// LeftByDelete returns the live agents of a conversation that [Delete] of one name will leave without purge.
func LeftByDelete(ctx context.Context, c *client.Client, name string) ([]Member, error) {
	info, err := show(ctx, c.Agent(name))
	if err != nil || info.Version == nil {
		return nil, err
	}
	var rest []Member
	if _, isKnown := layout.Of(name); isKnown || isThread(info) {
		rest, err = RestOf(ctx, c, name)
	} else {
		rest, err = neighborsOf(ctx, c, *info.Version)
	}
	return Live(rest), err
}

// graphsOfMissing returns the rest of the LangGraph thread whose root or subgraph an earlier purge may have
// removed, so that a repeated purge fails too. It returns nil if an agent has the name.
func graphsOfMissing(ctx context.Context, c *client.Client, name string) ([]Member, error) {
	if v, err := newestVersion(ctx, c, name); err != nil || v.Number != 0 || name == layout.Checkpoints {
		return nil, err
	}
	if isSubgraph, err := hasType(ctx, c, layout.Parent(name), ContentType); err != nil {
		return nil, err
	} else if isSubgraph {
		return Members(ctx, c, layout.Parent(name))
	}
	below, err := listOfType(ctx, c, layout.SubgraphPrefix(name), ContentType, client.Limit(maxSampled))
	return slices.DeleteFunc(below, func(m Member) bool { return !layout.IsSubgraph(name, m.Name) }), err
}

// Companions returns the agents that only their names link to the named agents: the observations of Mastra's
// threads, the push configurations of A2A's tasks below the default prefixes, and the roots of the parts of
// Claude's sessions and Mastra's threads. It ignores the names of other agents.
func Companions(ctx context.Context, c *client.Client, names []string) ([]Member, error) {
	found, err := collect(ctx, names, func(ctx context.Context, name string) ([]Member, error) {
		if prefix, ok := layout.CompanionsOf(name); ok {
			return listOfType(ctx, c, prefix, layout.LinesType)
		}
		root, ok := layout.RootOfPart(name)
		if !ok {
			return nil, nil
		}
		first, err := listOfType(ctx, c, root, layout.LinesType, client.Limit(1))
		return slices.DeleteFunc(first, func(m Member) bool { return m.Name != root }), err
	})
	return sortedByName(found), err
}

// pushConfigs returns the agents with the push configurations of the named A2A tasks, below any prefix. It
// ignores the names of other agents. isComplete is false if the namespace is too large for the search.
func pushConfigs(ctx context.Context, c *client.Client, names []string) (found []Member, isComplete bool, _ error) {
	tasks, err := filter(ctx, names, func(ctx context.Context, name string) (bool, error) {
		if !layout.MayHaveCustomLayout(name) {
			return false, nil
		}
		v, err := newestVersion(ctx, c, name)
		return v.Number == 0 || v.Labels[layout.A2ATaskLabel] != "", err // an earlier purge may have removed the task
	})
	if err != nil || len(tasks) == 0 {
		return nil, true, err
	}
	isTaskID := map[string]bool{}
	for _, name := range tasks {
		isTaskID[path.Base(name)] = true
	}
	all, err := listBelow(ctx, c, "", withTrash, client.Limit(maxScanned))
	if isHidden(err) { // the caller may not list the namespace
		return nil, false, nil
	} else if err != nil {
		return nil, false, err
	}
	isComplete = len(all) < maxScanned
	candidates := slices.DeleteFunc(all, func(m Member) bool { return !isTaskID[layout.TaskIDOf(m.Name)] })
	found, err = filter(ctx, separate(candidates), func(ctx context.Context, m Member) (bool, error) {
		if m.Live != nil && m.Live.Version.ContentType != layout.LinesType {
			return false, nil
		}
		record, err := readRecord(ctx, c, m)
		if isHidden(err) {
			return false, nil
		}
		return record.Version.ContentType == layout.LinesType && layout.IsPushConfig(record.State), err
	})
	return found, isComplete, err
}

// SharedPrefixes returns the sorted prefixes of the data that the named conversations share with other
// conversations, as [layout.SharedBy] defines it. It ignores the names of other agents.
func SharedPrefixes(ctx context.Context, c *client.Client, names []string) ([]string, error) {
	sharers := map[layout.Shared][]string{}
	for _, name := range names {
		for _, shared := range layout.SharedBy(name) {
			sharers[shared] = append(sharers[shared], name)
		}
	}
	prefixes, err := collect(ctx, slices.Collect(maps.Keys(sharers)), func(ctx context.Context, shared layout.Shared) ([]string, error) {
		if exists, err := isStored(ctx, c, shared); err != nil || !exists {
			return nil, err
		}
		for _, name := range sharers[shared] {
			if v, err := newestVersion(ctx, c, name); err != nil || v.Number == 0 || v.ContentType == layout.LinesType {
				return []string{shared.String()}, err
			}
		}
		return nil, nil
	})
	slices.Sort(prefixes)
	return prefixes, err
}

// isStored reports whether a live or deleted agent stores shared data.
func isStored(ctx context.Context, c *client.Client, shared layout.Shared) (bool, error) {
	if !shared.IsPrefix {
		return hasType(ctx, c, shared.Name, layout.JSONType)
	}
	first, err := listOfType(ctx, c, shared.Name, layout.LinesType, client.Limit(1))
	return slices.ContainsFunc(first, func(m Member) bool { return shared.MayExist(m.Name) }), err
}

// listOfType lists the live and deleted agents at or below a prefix that have a content type. It returns
// no agents if the caller may read none of them, or if the prefix is too long for a name.
func listOfType(ctx context.Context, c *client.Client, prefix, contentType string, options ...client.ListOption) ([]Member, error) {
	members, err := listBelow(ctx, c, prefix, withTrash, options...)
	if isHidden(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return filter(ctx, members, func(ctx context.Context, m Member) (bool, error) {
		if m.Live != nil {
			return m.Live.Version.ContentType == contentType, nil
		}
		return hasType(ctx, c, m.Name, contentType)
	})
}
