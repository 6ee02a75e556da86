// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/hawserdb/hawser/client"
)

// maxShare is the maximum number of agents that one member runs: the capacity of one lease, less a
// margin for claims that are being released.
const maxShare = 9_500

// poolMember is a member of a pool and its agent limit. A limit of 0 means no limit.
type poolMember struct {
	instance string
	limit    int
	// soft is true if the member may exceed its limit to run agents that no other member has
	// capacity for.
	soft bool
}

func (s poolMember) maxAgents() int {
	if s.limit <= 0 {
		return maxShare
	}
	return min(s.limit, maxShare)
}

// shares returns the number of agents that each member should run. Shares are equal, except that
// some members get one more if the total does not divide evenly, and members with a low limit get
// fewer. The result depends only on the number of agents and the set of members, so all members
// compute the same shares. The shares add up to agents unless every hard limit is reached, so an
// agent that one member releases always fits elsewhere.
func shares(agents int, members []poolMember) map[string]int {
	members = slices.Clone(members)
	slices.SortFunc(members, func(a, b poolMember) int {
		return cmp.Or(cmp.Compare(a.maxAgents(), b.maxAgents()), strings.Compare(a.instance, b.instance))
	})
	by := make(map[string]int, len(members))
	for i, s := range members {
		n := min(s.maxAgents(), agents/(len(members)-i))
		by[s.instance] = n
		agents -= n
	}
	yielding := slices.DeleteFunc(members, func(s poolMember) bool { return !s.soft })
	for i, s := range yielding {
		n := min(maxShare-by[s.instance], agents/(len(yielding)-i))
		by[s.instance] += n
		agents -= n
	}
	return by
}

// shedLoad lowers the agent limit of a process that its supervisor asked to shed load after it ran
// out of memory. Each request halves the process's share, and the other members run the remaining
// agents. If Max was not set, the new limit is soft: the process exceeds it when the other members
// have no capacity.
func (f *poolRunner[S]) shedLoad(ctx context.Context, lease *client.Lease) error {
	if f.level == 0 {
		return nil
	}
	_, agents, err := lease.ClaimAny(ctx, f.Prefix, 0)
	if err != nil {
		return err
	}
	members, err := f.members(ctx)
	if err != nil {
		return err
	}
	me := f.client.Instance()
	part := shares(agents, append(members, poolMember{instance: me, limit: f.Max}))[me]
	f.soft = f.Max == 0
	f.Max, f.level = max(1, part>>f.level), 0
	f.Logger.Warn("pool: shedding load as requested by the supervisor", "prefix", f.Prefix, "agents", f.Max)
	return nil
}

// limitName formats a member's limit on agents for use in the name of its lock. A soft limit, which
// the member may exceed, is marked with a leading 0.
func limitName(limit int, soft bool) string {
	if soft {
		return "0" + strconv.Itoa(limit)
	}
	return strconv.Itoa(limit)
}

func parseLimit(name string) (limit int, soft bool, err error) {
	limit, err = strconv.Atoi(name)
	return limit, len(name) > 1 && name[0] == '0', err
}
