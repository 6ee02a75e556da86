// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"cmp"
	"iter"

	"github.com/hawserdb/hawser"
)

// Change describes how an agent differs between two archives.
type Change struct {
	ID hawser.AgentID
	// Old and New are the agent's entries in the first and the second archive. Each is nil if the
	// agent has no live version in that archive. If both are set, their heads differ.
	Old, New *Entry
}

// Diff compares the tables of two archives and returns the agents that were added, removed or
// changed, in ascending order. An agent has changed if its head has a different number or content;
// removing older versions is not a change. Diff reads only the tables. The sequence ends after its
// first error.
func Diff(from, to *Archive) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		before, stopBefore := iter.Pull2(live(from))
		defer stopBefore()
		after, stopAfter := iter.Pull2(live(to))
		defer stopAfter()
		old, oldErr, oldOK := before()
		next, nextErr, nextOK := after()
		for oldOK || nextOK {
			if oldErr != nil || nextErr != nil {
				yield(Change{}, cmp.Or(oldErr, nextErr))
				return
			}
			change, tookOld, tookNew := compare(old, oldOK, next, nextOK)
			if (change.Old != nil || change.New != nil) && !yield(change, nil) {
				return
			}
			if tookOld {
				old, oldErr, oldOK = before()
			}
			if tookNew {
				next, nextErr, nextOK = after()
			}
		}
	}
}

// compare performs one step of merging two sorted agent tables. It returns the change for the entry
// with the lower key, and reports which entries it used. It uses both if they describe the same
// agent.
func compare(old Entry, oldOK bool, next Entry, nextOK bool) (c Change, tookOld, tookNew bool) {
	switch {
	case !nextOK || oldOK && key(old.ID) < key(next.ID):
		return Change{ID: old.ID, Old: &old}, true, false
	case !oldOK || key(old.ID) > key(next.ID):
		return Change{ID: next.ID, New: &next}, false, true
	case old.Live == next.Live && old.Fingerprint == next.Fingerprint:
		return Change{}, true, true
	}
	return Change{ID: old.ID, Old: &old, New: &next}, true, true
}

// live returns the agents that have a live version.
func live(a *Archive) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for e, err := range a.Agents("", "") {
			if (err != nil || e.Live != 0) && !yield(e, err) {
				return
			}
		}
	}
}
