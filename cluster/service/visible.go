// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

// A caller that may read only some agents sees only those agents in lists. Lists are filtered
// before pagination, because a page token contains a name, and a short page would reveal how many
// agents are hidden.

// mergeLists merges the items of all prefixes in parts, sorted by name, and returns the items of
// the first limit names. find returns those items for one prefix.
func mergeLists[T any](parts []string, limit int, find func(part string) ([]T, error), name func(T) string) ([]T, error) {
	if len(parts) == 1 {
		return find(parts[0])
	}
	var all []T
	for _, part := range parts {
		found, err := find(part)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
		slices.SortStableFunc(all, func(a, b T) int { return strings.Compare(name(a), name(b)) })
		for i, names := 0, 0; i < len(all); i++ {
			if i == 0 || name(all[i]) != name(all[i-1]) {
				names++
			}
			if names > limit {
				all = all[:i]
			}
		}
	}
	return all, nil
}

// visibleAgents is [fsm.View.Agents] for several prefixes.
func visibleAgents(view *fsm.View, namespace string, parts []string, after string, limit int) ([]hawser.Agent, error) {
	return mergeLists(parts, limit, func(part string) ([]hawser.Agent, error) { return view.Agents(namespace, part, after, limit) }, agentName)
}

func agentName(a hawser.Agent) string { return a.ID.Name }

// visibleWaiting is [fsm.View.Waiting] for several prefixes.
func visibleWaiting(view *fsm.View, namespace string, parts []string, after string, limit int) (all []hawser.Waiting, last string, err error) {
	for _, part := range parts {
		found, end, err := view.Waiting(namespace, part, after, limit)
		if err != nil {
			return nil, "", err
		}
		if all = append(all, found...); end != "" && (last == "" || end < last) {
			last = end
		}
	}
	slices.SortStableFunc(all, func(a, b hawser.Waiting) int { return strings.Compare(a.Agent.Name, b.Agent.Name) })
	if len(all) >= limit && (last == "" || all[limit-1].Agent.Name < last) {
		last = all[limit-1].Agent.Name
	}
	return slices.DeleteFunc(all, func(w hawser.Waiting) bool { return last != "" && w.Agent.Name > last }), last, nil
}

// filterPage returns the first limit visible items after a name, for a list that cannot be read by
// prefix.
func filterPage[T any](after string, limit int, find func(after string) ([]T, error), name func(T) string, isVisible func(T) bool) (items []T, err error) {
	for {
		found, err := find(after)
		if err != nil {
			return nil, err
		}
		for _, item := range found {
			if after = name(item); isVisible(item) && len(items) < limit {
				items = append(items, item)
			}
		}
		if len(found) < limit || len(items) == limit {
			return items, nil
		}
	}
}
