// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"maps"
	"slices"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Archives checks the contents of the archives in made, which is keyed by archive name. For every
// agent, an archive must contain exactly the versions up to the archive's revision. A successful
// archive that is missing from made was unreadable. [Revisions] checks that the revision is not
// stale.
//
// Hawser does not guarantee that an archive can be created while a node is failing. Without any
// archive, the verdict has checked nothing.
func Archives(ops []history.Op, made map[string]map[string]Chain, final Final) Verdict {
	v := Verdict{Name: "archives"}
	for _, op := range ops {
		if op.Kind != history.Archive || op.Outcome != history.OK {
			continue
		}
		holds, ok := made[op.Value]
		if !ok {
			v.add("not a valid archive: %s", describe(op))
			continue
		}
		for _, node := range slices.Sorted(maps.Keys(final)) {
			v.archive(op, node, holds, final[node])
		}
	}
	return v
}

// archive checks that the versions in one archive (holds) match a node's final versions (chains) up
// to the archive's revision.
func (v *Verdict) archive(op history.Op, node string, holds, chains map[string]Chain) {
	for _, agent := range slices.Sorted(maps.Keys(holds)) {
		if _, ok := chains[agent]; !ok {
			v.add("node %s has no agent %s: %s", node, agent, describe(op))
		}
	}
	for _, agent := range slices.Sorted(maps.Keys(chains)) {
		chain := chains[agent]
		until := slices.IndexFunc(chain, func(made Version) bool { return made.Revision > op.Revision })
		if until < 0 {
			until = len(chain)
		}
		v.Checked++
		for i := range max(until, len(holds[agent])) {
			var is, want Version
			if i < len(holds[agent]) {
				is = holds[agent][i]
			}
			if i < until {
				want = chain[i]
				want.Txn = "" // archives do not record the transaction
			}
			if is != want {
				v.add("the archive has %+v as version %d of agent %s, but node %s has %+v at the archive's revision: %s", is, i+1, agent, node, want, describe(op))
				break
			}
		}
	}
}

// Unarchived checks restores from archives into the running cluster. Each must appear once, as the
// version after the expected head, with the archived content. A refused restore must not create an
// agent.
func Unarchived(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "restores from archives"}
	floor := floorsOf(ops).version
	for _, op := range ops {
		if op.Kind != history.Unarchive {
			continue
		}
		number := max(*op.Expect, floor) + 1
		if op.Outcome == history.OK && op.Version != number {
			v.add("the restored version does not follow version %d: %s", *op.Expect, describe(op))
			continue
		}
		for _, node := range slices.Sorted(maps.Keys(final)) {
			v.unarchived(op, number, node, final[node])
		}
	}
	return v
}

// unarchived compares one restore, which creates the version number, with the final state of a node.
func (v *Verdict) unarchived(op history.Op, number uint64, node string, chains map[string]Chain) {
	isNew := *op.Expect == 0 // no other client creates an agent with this name
	made, archived := chains[op.Agent].at(number), chains[op.Agents[0]].at(op.Number)
	switch {
	case op.Outcome == history.OK:
		v.Checked++
		if made.Value != archived.Value || made.Revision != op.Revision {
			v.add("node %s has %+v as version %d of the restored agent, but %+v was archived: %s", node, made, number, archived, describe(op))
		}
	case !isNew || made == Version{}:
	case op.Outcome == history.Failed:
		v.add("node %s has an agent from a rejected restore: %s", node, describe(op))
	case made.Value != archived.Value:
		v.add("node %s has %+v as version %d of the restored agent, but %+v was archived: %s", node, made, number, archived, describe(op))
	}
}

// at returns the agent's version with the given number, or the zero Version if there is none.
func (c Chain) at(number uint64) Version {
	if number == 0 || number > uint64(len(c)) {
		return Version{}
	}
	return c[number-1]
}
