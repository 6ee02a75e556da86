// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import "fmt"

// Backlog is the approximate work that remains until the space of removed versions is free.
type Backlog struct {
	// Retention is the number of agents that a retention pass has yet to check. It is 0 until the pass
	// has removed versions.
	Retention uint64
	// Rewrites is the number of agents that have yet to be checked for segments to rewrite.
	Rewrites uint64
}

// minNotedBacklog is the number of agents from which [Backlog.Notes] reports a backlog.
const minNotedBacklog = 1000

// Notes returns status lines that describe a large backlog.
func (b Backlog) Notes() (notes []string) {
	if b.Retention >= minNotedBacklog {
		notes = append(notes, fmt.Sprintf("retention is removing versions, and has about %d agents left to check", b.Retention))
	}
	if b.Rewrites >= minNotedBacklog {
		notes = append(notes, fmt.Sprintf("the search for unused space has about %d agents left to check", b.Rewrites))
	}
	return notes
}

// Backlog returns the remaining work, which is zero while the node does not lead.
func (j *Janitor) Backlog() Backlog {
	return Backlog{Retention: j.counts.unpruned.Load(), Rewrites: j.counts.unwalked.Load() + uint64(j.rewriting.len())} //nolint:gosec // a length is not negative
}
