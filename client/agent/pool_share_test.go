// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

func membersOf(limits ...int) (members []poolMember) {
	for i, limit := range limits {
		members = append(members, poolMember{instance: fmt.Sprintf("host-%d", i), limit: limit})
	}
	return members
}

// Claim: in any order of the members, the shares add up to the number of agents, differ by at most
// one, and respect the limits. Agents are left over only if all limits are reached.
func TestShares(t *testing.T) {
	for name, c := range map[string]struct {
		agents int
		limits []int
		want   []int
	}{
		"nobody":               {5, nil, nil},
		"no agents":            {0, []int{0, 0}, []int{0, 0}},
		"one member":           {7, []int{0}, []int{7}},
		"fewer agents":         {2, []int{0, 0, 0, 0, 0}, []int{0, 0, 0, 1, 1}},
		"a thousand on five":   {1000, []int{0, 0, 0, 0, 0}, []int{200, 200, 200, 200, 200}},
		"they do not divide":   {11, []int{0, 0, 0}, []int{3, 4, 4}},
		"ten thousand":         {10000, slices.Repeat([]int{0}, 20), slices.Repeat([]int{500}, 20)},
		"one has little room":  {101, []int{10, 0, 0}, []int{10, 45, 46}},
		"some have":            {100, []int{0, 10, 60, 20}, []int{35, 10, 35, 20}},
		"too little room":      {100, []int{10, 20, 30}, []int{10, 20, 30}},
		"more than leases do":  {20000, []int{0, 20000}, []int{9500, 9500}},
		"a limit that is none": {3, []int{-1}, []int{3}},
	} {
		t.Run(name, func(t *testing.T) {
			members := membersOf(c.limits...)
			by := shares(c.agents, members)
			for i, s := range members {
				if by[s.instance] != c.want[i] {
					t.Errorf("%s has %d, want %d", s.instance, by[s.instance], c.want[i])
				}
			}
			rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
			rng.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
			if again := shares(c.agents, members); len(by) != len(members) || !maps.Equal(by, again) {
				t.Errorf("in another order it comes to %v, not %v", again, by)
			}
		})
	}
}

// Claim: a soft limit is respected while other members have capacity, and never leaves an agent
// without a member.
func TestShares_SoftLimit(t *testing.T) {
	for name, c := range map[string]struct {
		agents int
		limits []string
		want   []int
	}{
		"others have room":      {12, []string{"03", "0"}, []int{3, 9}},
		"nobody else":           {12, []string{"06"}, []int{12}},
		"all yield":             {12, []string{"03", "03"}, []int{6, 6}},
		"the other one is full": {12, []string{"03", "5"}, []int{7, 5}},
	} {
		var members []poolMember
		for i, text := range c.limits {
			limit, soft, err := parseLimit(text)
			if err != nil || limitName(limit, soft) != text {
				t.Errorf("%q: %d, %t, %v", text, limit, soft, err)
			}
			members = append(members, poolMember{fmt.Sprint(i), limit, soft})
		}
		by := shares(c.agents, members)
		for i, want := range c.want {
			if by[fmt.Sprint(i)] != want {
				t.Errorf("%s: %v, want %v", name, by, c.want)
				break
			}
		}
	}
}
