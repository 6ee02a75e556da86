// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"maps"
	"slices"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Reads checks that each restore of a head, stale or not, returned exactly the agent's state at the
// revision that the restore reports. Other checkers cover versions from before the agent's last
// deletion.
func Reads(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "reads reflect their revision"}
	nodes := slices.Sorted(maps.Keys(final))
	if len(nodes) == 0 {
		v.Inconclusive = "no node told what it has"
		return v
	}
	gone := deletes(ops)
	for _, op := range ops {
		at := max(op.Revision, op.Least) // a not-found response has no revision
		if op.Kind != history.Restore || op.Number != 0 || op.Outcome != history.OK || at == 0 {
			continue
		}
		chain := final[nodes[0]][op.Agent]
		oldest, newest := headAt(chain, at)
		// Only the numbers of deleted versions are known.
		if gone[op.Agent].most > 0 && oldest == 0 {
			continue
		}
		v.Checked++
		if op.Version < oldest || op.Version > newest {
			v.add("at its revision the head was version %d: %s", newest, describe(op))
		}
	}
	return v
}

// headAt returns the range of versions that may have been the head at a revision. It is a range
// because the revisions of removed versions are unknown.
func headAt(chain Chain, at uint64) (oldest, newest uint64) {
	for i, made := range chain {
		switch {
		case made.Revision > at:
			return oldest, newest
		case made.Revision != 0:
			oldest = uint64(i + 1)
		}
		newest = uint64(i + 1)
	}
	return oldest, newest
}
