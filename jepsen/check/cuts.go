// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"maps"
	"slices"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Cuts checks groups of agents that are only written together. According to docs/several-agents.md:
//
//   - A save of several agents appears in all of them at one revision, or in none, and no read sees
//     only part of it.
//   - A cut always contains, for each agent, the version that was current at the cut's revision.
//   - A rollback to a cut restores all of its agents, once and at one revision, or none of them.
func Cuts(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "cuts"}
	g := groupsOf(ops)
	for _, op := range ops {
		same := !slices.ContainsFunc(op.Numbers, func(n uint64) bool { return n != op.Numbers[0] })
		if op.Kind == history.Heads && op.Outcome == history.OK {
			if v.Checked++; !same || !slices.Equal(op.Agents, g.members[op.Agent]) {
				v.add("not all agents of the group were saved together: %s", describe(op))
			}
		}
	}
	for _, node := range slices.Sorted(maps.Keys(final)) {
		for _, name := range slices.Sorted(maps.Keys(g.members)) {
			c := &groupChecker{Verdict: &v, groups: g, node: node, name: name, chains: final[node]}
			c.checkSameVersions()
			c.check(ops)
			c.checkDuplicates(ops)
		}
	}
	return v
}

// groups holds what the recorded operations, without the nodes' final state, show about the groups
// of agents and their cuts.
type groups struct {
	members map[string][]string
	saves   map[string]history.Op
	// cuts maps the name of a cut to the first response that listed its contents.
	cuts map[string]history.Op
}

func groupsOf(ops []history.Op) groups {
	g := groups{members: map[string][]string{}, saves: map[string]history.Op{}, cuts: map[string]history.Op{}}
	for _, op := range ops {
		switch op.Kind { //nolint:exhaustive // other kinds do not involve groups
		case history.SaveAll:
			g.members[op.Agent], g.saves[op.Value] = op.Agents, op
		case history.Cut, history.ShowCut:
			if _, known := g.cuts[op.Value]; !known && op.Outcome == history.OK {
				g.cuts[op.Value] = op
			}
		}
	}
	return g
}

// groupChecker checks one group against the final state of one node.
type groupChecker struct {
	*Verdict
	groups

	node, name string
	chains     map[string]Chain
}

// chain returns the versions of the group's first agent. [groupChecker.checkSameVersions] checks that the other
// agents match.
func (c *groupChecker) chain() Chain { return c.chains[c.members[c.name][0]] }

// checkSameVersions checks that all agents of the group have the same versions.
func (c *groupChecker) checkSameVersions() {
	first := c.members[c.name][0]
	for _, agent := range c.members[c.name][1:] {
		c.Checked++
		mine, other := c.chain(), c.chains[agent]
		for i := range max(len(mine), len(other)) {
			var a, b Version
			if i < len(mine) {
				a = mine[i]
			}
			if i < len(other) {
				b = other[i]
			}
			if a.Value != b.Value || a.Revision != b.Revision {
				c.add("node %s has version %d of agent %s as %q at revision %d, but of agent %s as %q at revision %d",
					c.node, i+1, first, a.Value, a.Revision, agent, b.Value, b.Revision)
				break // later versions differ too
			}
		}
	}
}

// at returns version op.Numbers[i] of the agent op.Agents[i], or the zero Version.
func (c *groupChecker) at(op history.Op, i int) Version {
	chain, n := c.chains[op.Agents[i]], op.Numbers[i]
	if n == 0 || n > uint64(len(chain)) {
		return Version{}
	}
	return chain[n-1]
}

// check checks the group's successful operations.
func (c *groupChecker) check(ops []history.Op) {
	for _, op := range ops {
		if op.Agent != c.name || op.Outcome != history.OK {
			continue
		}
		c.Checked++
		switch op.Kind { //nolint:exhaustive // other kinds do not involve versions
		case history.SaveAll:
			c.checkCreated(op, func(int) string { return op.Value })
		case history.Cut, history.ShowCut:
			c.checkCut(op)
		case history.RollbackTo:
			if cut, known := c.cuts[op.Value]; known && slices.Equal(op.Agents, cut.Agents) {
				c.checkCreated(op, func(i int) string { return c.at(cut, i).Value })
			} else if known {
				c.add("the agents differ from those of the cut: %s\n  and %s", describe(op), describe(cut))
			}
		}
	}
}

// checkCreated checks that op created the versions that it reports. value returns the expected content for
// the i-th agent.
func (c *groupChecker) checkCreated(op history.Op, value func(i int) string) {
	for i, agent := range op.Agents {
		if is := c.at(op, i); is.Revision != op.Revision || is.Value != value(i) {
			c.add("node %s has version %d of agent %s as %q at revision %d, expected %q: %s",
				c.node, op.Numbers[i], agent, is.Value, is.Revision, value(i), describe(op))
		}
	}
}

// checkCut checks that a cut contains the versions that were current at its revision.
func (c *groupChecker) checkCut(op history.Op) {
	if !slices.Equal(op.Agents, c.members[c.name]) {
		c.add("the agents differ from those of the group: %s", describe(op))
	}
	if cut := c.cuts[op.Value]; cut.Revision != op.Revision || !slices.Equal(cut.Numbers, op.Numbers) {
		c.add("a cut changed: %s\n  and %s", describe(cut), describe(op))
	}
	for i, agent := range op.Agents {
		is, next := c.at(op, i), Version{}
		if chain := c.chains[agent]; op.Numbers[i] < uint64(len(chain)) {
			next = chain[op.Numbers[i]]
		}
		if is.Revision == 0 || is.Revision > op.Revision || next.Revision != 0 && next.Revision <= op.Revision {
			c.add("node %s: version %d of agent %s has revision %d and the next version has %d: %s",
				c.node, op.Numbers[i], agent, is.Revision, next.Revision, describe(op))
		}
	}
}

// checkDuplicates checks that every version comes from a save or a rollback, and that each of those created
// at most one version.
func (c *groupChecker) checkDuplicates(ops []history.Op) {
	done := map[uint64]bool{} // the revisions that rollbacks reported
	var open []string         // values that rollbacks with unknown outcome may have restored; "" matches any value
	for _, op := range ops {
		if op.Kind != history.RollbackTo || op.Agent != c.name {
			continue
		}
		if done[op.Revision] = true; op.Outcome != history.Unknown {
			continue
		}
		value := ""
		if cut, known := c.cuts[op.Value]; known {
			value = c.at(cut, 0).Value
		}
		open = append(open, value)
	}
	seen := map[string]bool{}
	floor := floorsOf(ops).version
	for i, made := range c.chain() {
		if c.chain().isUnused(i, floor) {
			continue
		}
		c.Checked++
		op, known := c.saves[made.Value]
		switch {
		case !known:
			c.add("node %s has version %d of group %s, which no client saved: %q", c.node, i+1, c.name, made.Value)
		case op.Outcome == history.Failed:
			c.add("node %s has version %d of group %s from a rejected save: %s", c.node, i+1, c.name, describe(op))
		case !seen[made.Value]:
			seen[made.Value] = true
		case !done[made.Revision]:
			j := slices.Index(open, made.Value)
			if j < 0 { // "" represents a rollback to an unknown cut, which matches any value, so try it last
				j = slices.Index(open, "")
			}
			if j < 0 {
				c.add("node %s has version %d of group %s, which repeats %q without a rollback", c.node, i+1, c.name, made.Value)
				continue
			}
			open = slices.Delete(open, j, j+1)
		}
	}
}
