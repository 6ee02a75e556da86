// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/tag"
)

var tagQueries = [][]string{{"a"}, {"b"}, {"c"}, {"b", "a"}, {"c", "a", "b"}}

func randomTags(rng *rand.Rand) *table.Tags {
	tags := &table.Tags{List: slices.DeleteFunc([]string{"a", "b", "c"}, func(string) bool { return rng.IntN(3) == 0 })}
	if !tags.IsEmpty() && rng.IntN(2) == 0 {
		tags.Order = 1 + rng.Uint64N(3)
	}
	return tags
}

func (a *modelAgent) tags() table.Tags {
	if a.live == 0 {
		return table.Tags{}
	}
	return a.numbers[a.live-1].tags
}

func (a *modelAgent) tagsAfter(s *history.Save) table.Tags {
	if s.Tags != nil {
		return replaceTags(a.tags(), *s.Tags, s.RestoresTags)
	}
	return a.tags()
}

// replaceTags returns next with the tags that the agent has lost after next has replaced current.
func replaceTags(current, next table.Tags, goesBack bool) table.Tags {
	result := table.Tags{List: next.List, Order: next.Order}
	for _, name := range []string{"a", "b", "c"} {
		isRemoved := goesBack && (slices.Contains(current.List, name) || slices.Contains(next.Lost, name))
		if !slices.Contains(next.List, name) && (isRemoved || slices.Contains(current.Lost, name)) {
			result.Lost = append(result.Lost, name)
		}
	}
	return result
}

// checkLostTags compares the queries for lost tags with the model.
func (m *model) checkLostTags(v *fsm.View, isDeleted bool) {
	m.t.Helper()
	for _, tags := range tagQueries {
		matches := func(own table.Tags) bool {
			return len(own.Lost) > 0 && hasAll(table.Tags{List: slices.Concat(own.List, own.Lost)}, tags)
		}
		var want []string
		for id, a := range m.agents {
			isInTrash := slices.ContainsFunc(a.trash, func(was modelTrash) bool { return matches(a.numbers[was.live-1].tags) })
			if (isDeleted && isInTrash) || (!isDeleted && matches(a.tags())) {
				want = append(want, id.Name)
			}
		}
		got, _ := findAll(m.t, v, "", isDeleted, tag.Lost(tags)...)
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			m.t.Fatalf("agents that have lost %q (deleted: %t): found %q, expected %q", tags, isDeleted, got, want)
		}
		m.outcomes["found by lost tag"] += len(got)
	}
}

func hasAll(have table.Tags, want []string) bool {
	return !slices.ContainsFunc(want, func(w string) bool { return !slices.Contains(have.List, w) })
}

// findAll returns all results of a query in the default namespace, read in pages of one agent, and the
// cursors between the pages.
func findAll(tb testing.TB, v *fsm.View, prefix string, isDeleted bool, tags ...string) (names, cursors []string) {
	tb.Helper()
	q := tag.Query{Namespace: hawser.DefaultNamespace, Prefixes: []string{prefix}, Tags: tags, Deleted: isDeleted}
	for {
		cursor, err := q.Find(v.Snap, func(name string) (bool, error) {
			names = append(names, name)
			return false, nil
		})
		if err != nil {
			tb.Fatal(err)
		}
		if cursor == "" {
			return names, cursors
		}
		q.From, cursors = cursor, append(cursors, cursor)
	}
}

// checkTags compares queries for live and deleted agents with the model.
func (m *model) checkTags(v *fsm.View) {
	m.t.Helper()
	m.checkLiveTags(v)
	m.checkLostTags(v, true)
	for _, tags := range tagQueries {
		var want []string
		for id, a := range m.agents {
			if slices.ContainsFunc(a.trash, func(was modelTrash) bool { return hasAll(a.numbers[was.live-1].tags, tags) }) {
				want = append(want, id.Name)
				isReused := a.live != 0 || !hasAll(a.numbers[a.trash[len(a.trash)-1].live-1].tags, tags)
				if d, err := v.DeletedWithTags(id, tags); err != nil || d.Recreated != isReused {
					m.t.Fatalf("deleted agent with %q: %+v, expected Recreated to be %t: %v", tags, d, isReused, err)
				}
			}
		}
		got, _ := findAll(m.t, v, "", true, tags...)
		slices.Sort(want)
		if slices.Sort(got); !slices.Equal(got, want) {
			m.t.Fatalf("deleted agents with %q: found %q, expected %q", tags, got, want)
		}
	}
}

// checkLiveTags compares each query with a list that is filtered by the model's tags.
func (m *model) checkLiveTags(v *fsm.View) {
	m.t.Helper()
	m.checkLostTags(v, false)
	for _, prefix := range []string{"", "a", "a/", "crew", "crew/x", "cre"} {
		listed, err := v.Agents(hawser.DefaultNamespace, prefix, "", hawser.MaxPage)
		if err != nil {
			m.t.Fatal(err)
		}
		for _, tags := range tagQueries {
			var want []string
			orders := map[string]uint64{}
			for _, a := range listed {
				if own := m.agent(a.ID).tags(); hasAll(own, tags) {
					want, orders[a.ID.Name] = append(want, a.ID.Name), cmp.Or(own.Order, uint64(a.CreatedAt.UnixMicro()))
				}
			}
			got, _ := findAll(m.t, v, prefix, false, tags...)
			isOrdered := slices.IsSortedFunc(got, func(a, b string) int { return cmp.Compare(orders[b], orders[a]) })
			if !isOrdered || !slices.Equal(slices.Sorted(slices.Values(got)), want) {
				m.t.Fatalf("agents below %q with %q: found %q, expected %v", prefix, tags, got, orders)
			}
			m.outcomes["found by tag"] += len(got)
		}
	}
}
