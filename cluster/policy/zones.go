// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser/internal/telemetry/duration"
)

// Placement holds the settings of a node that decide whether it should vote.
type Placement struct {
	// Zone is the node's failure domain, or "" if it has none.
	Zone string
	// NeverVote is set if the node must not be promoted.
	NeverVote bool
}

// CriticalZone returns a zone whose loss would leave no quorum, and its number of voters. zones holds
// the zone of each voter, or "" if it is unknown. The result is "" unless that zone has several voters.
func CriticalZone(zones []string) (zone string, voters int) {
	counts := map[string]int{}
	for _, z := range zones {
		if z != "" {
			counts[z]++
		}
	}
	zone, voters = fullest(counts)
	if voters < 2 || len(zones)-voters >= quorum(len(zones)) {
		return "", 0
	}
	return zone, voters
}

// fullest returns the zone with the most voters, and their number.
func fullest(counts map[string]int) (zone string, voters int) {
	for _, z := range slices.Sorted(maps.Keys(counts)) {
		if counts[z] > voters {
			zone, voters = z, counts[z]
		}
	}
	return zone, voters
}

// countZones counts the live voters by zone. It returns nil if a live voter or a ready standby has no
// zone.
func (c *clusterState) countZones() map[string]int {
	counts := map[string]int{}
	for _, n := range c.Nodes {
		if n.Voter && !c.dead(n) {
			counts[n.Zone]++
		}
	}
	if counts[""] > 0 || slices.ContainsFunc(c.ready, func(n Node) bool { return n.Zone == "" }) {
		return nil
	}
	return counts
}

// votersHaveZones reports whether all live voters have a zone. It ignores dead nodes, because a new
// leader does not know their settings.
func (c *clusterState) votersHaveZones() bool {
	return !slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Voter && !c.dead(n) && n.Zone == "" })
}

// keepSize makes a cluster that an operator has enlarged replace a removed voter. Otherwise trim would
// mistake four remaining voters for a swap among three.
func (c *clusterState) keepSize() {
	if c.zones != nil && c.HasShrunk && c.voters > c.Wanted {
		c.Wanted = c.voters + 1
		c.isRefilling = true
	}
}

// spread begins a swap of voters if a standby's zone has at least two voters fewer than the fullest zone.
// An odd number of voters grows first, and trim ends the swap. An even number shrinks first, and promote
// ends the swap, because the cluster would keep the next odd number. Either way, the cluster tolerates
// as many failures during the swap as before.
func spread(c *clusterState) (Action, bool) {
	if c.reachable < c.voters || c.voters != c.Wanted || len(c.ready) == 0 {
		return Action{}, false
	}
	if c.voters == 2 { // no placement of two voters survives a loss
		return Action{}, false
	}
	standby := c.ready[0]
	zone, most := fullest(c.zones)
	if most-c.zones[standby.Zone] < 2 {
		return Action{}, false
	}
	reason := fmt.Sprintf("zone %s has %d of %d voters, and zone %s has %d", zone, most, c.voters, standby.Zone, c.zones[standby.Zone])
	if c.voters%2 == 0 {
		return Action{Kind: Demote, Node: c.surplusVoter().ID, Reason: reason}, true
	}
	return Action{Kind: Promote, Node: standby.ID, Reason: reason}, true
}

// canTrim reports whether the cluster has one voter too many, and a zone with several voters.
func (c *clusterState) canTrim() bool {
	_, most := fullest(c.zones)
	return most > 1 && c.reachable == c.voters && c.voters == c.Wanted+1
}

// trim ends a swap of voters. It waits first, because an operator who adds two voters passes through
// the same configuration.
func trim(c *clusterState) (Action, bool) {
	if !c.canTrim() {
		return Action{}, false
	}
	surplus := c.surplusVoter()
	reason := fmt.Sprintf("the cluster has %d voters instead of %d, and zone %s has %d", c.voters, c.Wanted, surplus.Zone, c.zones[surplus.Zone])
	if c.UnchangedFor < c.Stabilise {
		c.note("%s: one of them becomes a standby in %s", reason, duration.Format(c.Stabilise-c.UnchangedFor))
		return Action{}, false
	}
	return Action{Kind: Demote, Node: surplus.ID, Reason: reason}, true
}

// surplusVoter returns the voter to demote from the fullest zone, which must have several voters.
func (c *clusterState) surplusVoter() Node {
	_, most := fullest(c.zones)
	candidates := slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return !n.Voter || n.Self || c.zones[n.Zone] < most })
	if i := slices.IndexFunc(candidates, func(n Node) bool { return n.NeverVote }); i >= 0 {
		return candidates[i]
	}
	return slices.MaxFunc(candidates, func(a, b Node) int { return cmp.Or(cmp.Compare(a.Lag, b.Lag), cmp.Compare(a.ID, b.ID)) })
}
