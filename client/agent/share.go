// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"slices"
	"strings"
)

// maxShare is the maximum number of agents that one member runs: the capacity of one lease, less a
// margin for claims that are being released.
const maxPart = 9_500

// poolMember is a member of a pool and its agent limit. A limit of 0 means no limit.
type seat struct {
	instance string
	limit    int
	// soft is true if the member exceeds its limit when agents would otherwise not run.
	yields bool
}

func (s seat) most() int {
	if s.limit <= 0 {
		return maxPart
	}
	return min(s.limit, maxPart)
}

// shares returns the number of agents that each member should run. Shares are equal, except that
// some members get one more if the total does not divide evenly, and members with a low limit get
// fewer. The result depends only on the number of agents and the set of members, so all members
// compute the same shares. The shares add up to agents unless every hard limit is reached, so an
// agent that one member releases always fits elsewhere.
func parts(agents int, seats []seat) map[string]int {
	seats = slices.Clone(seats)
	slices.SortFunc(seats, func(a, b seat) int {
		return cmp.Or(cmp.Compare(a.most(), b.most()), strings.Compare(a.instance, b.instance))
	})
	by := make(map[string]int, len(seats))
	for i, s := range seats {
		n := min(s.most(), agents/(len(seats)-i))
		by[s.instance] = n
		agents -= n
	}
	yielding := slices.DeleteFunc(seats, func(s seat) bool { return !s.yields })
	for i, s := range yielding {
		n := min(maxPart-by[s.instance], agents/(len(yielding)-i))
		by[s.instance] += n
		agents -= n
	}
	return by
}
