// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import "testing"

// Claim: the check accepts one log, whichever node applies an entry first, and reports every way in which
// a stale entry can show.
func TestAppliedTerms(t *testing.T) {
	// Index 6 holds the empty entry that begins term 3.
	committed := []appliedEntry{{"n1", 4, 2}, {"n1", 5, 2}, {"n1", 7, 3}, {"n1", 8, 3}}
	for name, c := range map[string]struct {
		other  appliedEntry
		isGood bool
	}{
		"the same entry":              {appliedEntry{"n2", 5, 2}, true},
		"a later term":                {appliedEntry{"n2", 10, 4}, true},
		"another term at an index":    {appliedEntry{"n2", 8, 2}, false},
		"in place of the empty entry": {appliedEntry{"n2", 6, 2}, false},
		"an earlier term at the end":  {appliedEntry{"n2", 10, 2}, false},
	} {
		for _, order := range [][]appliedEntry{append([]appliedEntry{c.other}, committed...), append(committed[:4:4], c.other)} {
			var terms appliedTerms
			for _, e := range order {
				terms.add(e)
			}
			if v := terms.verdict(); v.Good() != c.isGood {
				t.Errorf("%s: got %+v for %v", name, v, order)
			}
		}
	}
}
