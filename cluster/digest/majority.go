// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package digest

import (
	"slices"

	"github.com/hawserdb/hawser/fsm"
)

// verdict is the result of comparing a node's digest with the voters' digests.
type verdict uint8

const (
	// undecided means that no majority is known to agree on a digest.
	undecided verdict = iota
	// consistent means that a majority of the voters has the same digest as this node.
	consistent
	// diverged means that a majority of the voters agrees on a digest that differs from this node's
	// digest.
	diverged
)

// byMajority compares this node's digest with the digests of the other voters. voters is the total
// number of voters, and voting is set if this node's own digest counts.
func byMajority(own uint64, others map[string]uint64, voters int, voting bool) verdict {
	votes := map[uint64]int{}
	if voting {
		votes[own]++
	}
	for _, digest := range others {
		votes[digest]++
	}
	for digest, n := range votes {
		switch { // at most one digest can have a majority
		case n <= voters/2:
		case digest == own:
			return consistent
		default:
			return diverged
		}
	}
	return undecided
}

// maxMarks is the number of digests that a node remembers. They cover at least four minutes, for
// voters that lag or ask late.
const maxMarks = 256

// marks holds a node's most recent digests, oldest first.
type marks []fsm.Mark

func (m *marks) add(mark fsm.Mark) {
	if len(*m) == maxMarks {
		*m = append((*m)[:0], (*m)[1:]...)
	}
	*m = append(*m, mark)
}

// at returns the node's digest after an entry, if it is still remembered.
func (m marks) at(index uint64) (digest uint64, known bool) {
	for _, mark := range slices.Backward(m) {
		if mark.Index == index {
			return mark.Digest, true
		}
	}
	return 0, false
}
