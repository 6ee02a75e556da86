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
			v.add("it is no archive: %s", describe(op))
			continue
		}
		for _, node := range slices.Sorted(maps.Keys(final)) {
			v.archive(op, node, holds, final[node])
		}
	}
	return v
}

// archive compares one archive with the final state of a node.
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
				v.add("it has %+v as version %d of agent %s, and node %s %+v up to its revision: %s", is, i+1, agent, node, want, describe(op))
				break
			}
		}
	}
}
