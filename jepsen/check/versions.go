// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"maps"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Chain lists a node's versions of an agent at the end of a run, in order, starting with version 1.
type Chain []Version

// Version describes one stored version. The zero value represents a missing version.
type Version struct {
	// Value is the saved value, or a placeholder for unrecognized content.
	Value           string
	Revision, Epoch uint64
	// Parent is the number of the preceding version, or 0.
	Parent uint64
	// Txn is the transaction that created the version, or "".
	Txn string
}

// Final is the state at the end of a run, keyed by node and agent.
type Final map[string]map[string]Chain

// Below returns the subset of f with the agents under prefix.
func (f Final) Below(prefix string) Final {
	part := Final{}
	for node, chains := range f {
		part[node] = map[string]Chain{}
		for agent, chain := range chains {
			if strings.HasPrefix(agent, prefix+"/") {
				part[node][agent] = chain
			}
		}
	}
	return part
}

// Versions checks agents whose versions were all saved by clients. No save may be lost, duplicated
// or invented, and versions never change (G1, G3). Every acknowledged save must exist under its
// number, every stored value must have been sent and appear once, and every read of a version must
// match the final state.
func Versions(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "versions"}
	sent := map[string]history.Op{}
	back := map[string]int{}
	for _, op := range ops {
		switch {
		case op.Kind == history.Save:
			sent[op.Value] = op
		case op.Kind == history.Rollback && op.Outcome != history.Failed:
			back[op.Value]++
		}
	}
	gone := deletes(ops)
	v.missing(ops, gone)
	floor := floorsOf(ops).version
	for _, node := range slices.Sorted(maps.Keys(final)) {
		for _, agent := range slices.Sorted(maps.Keys(final[node])) {
			v.chain(node, agent, final[node][agent], sent, back, gone[agent].upTo(floor))
		}
	}
	for _, op := range ops {
		if op.Outcome != history.OK || op.Version == 0 || !op.MakesVersion() && op.Kind != history.Restore {
			continue
		}
		if gone[op.Agent].maybe(op.Version) {
			continue
		}
		for _, node := range slices.Sorted(maps.Keys(final)) {
			v.Checked++
			chain := final[node][op.Agent]
			if op.Version > uint64(len(chain)) {
				v.add("node %s has %d versions of agent %s, but: %s", node, len(chain), op.Agent, describe(op))
			} else if is := chain[op.Version-1]; is.Value != op.Value || op.MakesVersion() && is.Revision != op.Revision {
				v.add("node %s has %+v as version %d of agent %s, but: %s", node, is, op.Version, op.Agent, describe(op))
			}
		}
	}
	return v
}

// missing checks not-found responses. A save must never receive one, and a version created before a
// read must be found unless it may have been deleted.
func (v *Verdict) missing(ops []history.Op, gone map[string]deleted) {
	type version struct {
		agent  string
		number uint64
	}
	made := map[version]history.Op{}
	for _, op := range ops {
		if op.Outcome == history.OK && op.MakesVersion() {
			made[version{op.Agent, op.Version}] = op
		}
	}
	for _, op := range ops {
		switch {
		case op.Kind == history.Save && op.Outcome == history.Failed && op.Code == hawser.CodeNotFound:
			v.add("a save failed with not found: %s", describe(op))
		case op.Outcome == history.Failed && op.Code == hawser.CodeInvalid:
			v.add("a valid request was rejected: %s", describe(op))
		case op.Kind == history.Restore && op.Outcome == history.OK && op.Number != 0 && op.Version != 0 && !op.Stale:
			if by, ok := gone[op.Agent].removed[op.Number]; ok && by.Outcome == history.OK && by.Return < op.Call {
				v.add("a removed version was read: %s\n  %s", describe(by), describe(op))
			}
		case op.Kind == history.Restore && op.Outcome == history.OK && op.Number != 0 && op.Version == 0:
			v.Checked++
			if by, ok := made[version{op.Agent, op.Number}]; ok && by.Return < op.Call && !gone[op.Agent].maybe(op.Number) {
				v.add("an existing version was not found: %s\n  %s", describe(by), describe(op))
			}
		}
	}
}

// deleted records the highest version of an agent that was certainly deleted, and the highest that
// may have been. A delete consumes a version number of its own.
type deleted struct {
	certain, possible uint64
	// removed holds the versions that were, or may have been, removed individually.
	removed map[uint64]history.Op
}

func deletes(ops []history.Op) map[string]deleted {
	gone := map[string]deleted{}
	for _, op := range ops {
		d := gone[op.Agent]
		if op.Kind == history.Remove && op.Outcome != history.Failed {
			if d.removed == nil {
				d.removed = map[uint64]history.Op{}
			}
			if d.removed[op.Number].Outcome != history.OK {
				d.removed[op.Number] = op
			}
			gone[op.Agent] = d
		}
		if op.Kind != history.Delete || op.Outcome == history.Failed {
			continue
		}
		if op.Outcome == history.OK {
			d.certain = max(d.certain, *op.Expect+1)
		}
		if op.Outcome == history.OK || !tooLate(op, ops) {
			d.possible = max(d.possible, *op.Expect+1)
		}
		gone[op.Agent] = d
	}
	return gone
}

// tooLate reports whether a delete with an unknown outcome cannot have succeeded, because the head
// had certainly changed before the call.
func tooLate(del history.Op, ops []history.Op) bool {
	return slices.ContainsFunc(ops, func(op history.Op) bool {
		return op.Agent == del.Agent && op.Outcome == history.OK && op.MakesVersion() && op.Version > *del.Expect && op.Return < del.Call
	})
}

// upTo returns d with all numbers up to floor deleted.
func (d deleted) upTo(floor uint64) deleted {
	d.certain = max(d.certain, floor)
	d.possible = max(d.possible, floor)
	return d
}

// maybe reports whether a version may have been deleted or removed.
func (d deleted) maybe(number uint64) bool {
	return number <= d.possible || d.removed[number].Outcome != ""
}

func (d deleted) surely(number uint64) bool {
	return number <= d.certain || d.removed[number].Outcome == history.OK
}

func (v *Verdict) chain(node, agent string, chain Chain, sent map[string]history.Op, back map[string]int, gone deleted) {
	type first struct{ times, number int }
	seen := map[string]first{}
	for i, made := range chain {
		v.Checked++
		value, number := made.Value, uint64(i+1)
		if made == (Version{}) && gone.maybe(number) {
			continue
		}
		op, ok := sent[value]
		before := seen[value]
		switch {
		case gone.surely(number):
			v.add("node %s has version %d of agent %s, which was deleted: %q", node, number, agent, value)
		case !ok || op.Agent != agent:
			v.add("node %s has version %d of agent %s, which no client saved: %q", node, number, agent, value)
		case op.Outcome == history.Failed:
			v.add("node %s has version %d of agent %s from a rejected save: %s", node, number, agent, describe(op))
		case made.Parent != parentOf(chain, i, gone):
			v.add("node %s has version %d of agent %s after version %d, and not after %d: %s", node, number, agent, made.Parent, parentOf(chain, i, gone), describe(op))
		case i > 0 && chain[i-1].Revision >= made.Revision:
			v.add("node %s has version %d of agent %s at revision %d, and the one before at %d", node, number, agent, made.Revision, chain[i-1].Revision)
		case before.times > back[value]:
			v.add("node %s has one save of agent %s twice, as versions %d and %d: %s", node, agent, before.number, number, describe(op))
		}
		seen[value] = first{before.times + 1, int(number)}
	}
}

// parentOf returns the expected parent of chain[i]: the previous version, or 0 if that version was
// deleted.
func parentOf(chain Chain, i int, gone deleted) uint64 {
	before := uint64(i)
	if i == 0 {
		return 0
	}
	if chain[i-1] != (Version{}) || before > gone.possible {
		return before
	}
	if _, ok := gone.removed[before]; ok && chain[i].Parent == before { // the parent was removed individually, and the agent was not deleted
		return before
	}
	return 0
}

// Replicas checks that all nodes have the same final state.
func Replicas(final Final) Verdict {
	v := Verdict{Name: "replicas are equal"}
	nodes := slices.Sorted(maps.Keys(final))
	if len(nodes) < 2 {
		v.Inconclusive = "fewer than two nodes reported their final state"
		return v
	}
	for _, node := range nodes[1:] {
		first, other := final[nodes[0]], final[node]
		for _, agent := range slices.Sorted(maps.Keys(first)) {
			v.Checked++
			if !slices.Equal(first[agent], other[agent]) {
				v.add("agent %s: node %s has %d versions, node %s %d, and they differ", agent, nodes[0], len(first[agent]), node, len(other[agent]))
			}
		}
		if len(first) != len(other) {
			v.add("node %s has %d agents, node %s %d", nodes[0], len(first), node, len(other))
		}
	}
	return v
}
