// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hawserdb/hawser/jepsen/check"
)

// termsVerdict is the name of the check that all nodes apply the same log.
const termsVerdict = "nodes apply the same terms"

// appliedEntry is a Raft entry with commands that a node has applied.
type appliedEntry struct {
	node        string
	index, term uint64
}

// String describes the entry for a violation.
func (e appliedEntry) String() string {
	return fmt.Sprintf("%s applied entry %d of term %d", e.node, e.index, e.term)
}

// appliedTerms checks that all nodes of a cluster apply the same term at each index. The zero value is
// ready to use. It is safe for concurrent use.
type appliedTerms struct {
	mu sync.Mutex
	// first holds the first entry that any node applied at each index.
	first map[uint64]appliedEntry
	// conflicts describes the entries that differ from the first entry at their index.
	conflicts []string
	count     int
}

// add records that a node applies an entry.
func (a *appliedTerms) add(e appliedEntry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.first == nil {
		a.first = map[uint64]appliedEntry{}
	}
	a.count++
	first, ok := a.first[e.index]
	if !ok {
		a.first[e.index] = e
	} else if first.term != e.term {
		a.conflicts = append(a.conflicts, fmt.Sprintf("%s, but %s", first, e))
	}
}

// verdict returns the result of the check.
//
// Each term begins with an empty entry that Raft does not pass to the state machine. A node that applies
// a stale entry at that index conflicts with no recorded entry. So verdict also requires that terms
// never decrease, and that a free index precedes the first command of each term.
func (a *appliedTerms) verdict() check.Verdict {
	a.mu.Lock()
	defer a.mu.Unlock()
	violations := slices.Clone(a.conflicts)
	indexes := slices.Sorted(maps.Keys(a.first))
	for i := 1; i < len(indexes); i++ {
		previous, next := a.first[indexes[i-1]], a.first[indexes[i]]
		switch {
		case next.term < previous.term:
			violations = append(violations, fmt.Sprintf("%s, but %s", previous, next))
		case next.term > previous.term && next.index == previous.index+1:
			violations = append(violations, fmt.Sprintf("%s in place of an entry of term %d: %s", previous, next.term, next))
		}
	}
	return check.Verdict{Name: termsVerdict, Checked: a.count, Violations: violations}
}
