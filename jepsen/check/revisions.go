// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Revisions checks that the revisions that the cluster reports agree with real time:
//   - A write that returned before another write was sent has a lower revision.
//   - A read reflects at least the revision of every operation that returned before it was sent,
//     including stale reads. A stale read only has to reach the min revision that it requested.
//   - No response shows the revision of a write that was sent later.
//
// The check needs no search, so it covers every operation.
func Revisions(ops []history.Op) Verdict {
	v := Verdict{Name: "revisions follow real time"}
	type moment struct {
		at  time.Duration
		op  *history.Op
		end bool
	}
	var moments []moment
	for i := range ops {
		op := &ops[i]
		if op.Outcome != history.OK || op.Revision == 0 {
			continue
		}
		v.Checked++
		moments = append(moments, moment{op.Call, op, false}, moment{op.Return, op, true})
	}
	slices.SortStableFunc(moments, func(a, b moment) int { return cmp.Compare(a.at, b.at) })
	var newest *history.Op // the completed operation with the highest revision
	before := map[*history.Op]*history.Op{}
	for _, m := range moments {
		switch {
		case !m.end:
			before[m.op] = newest
		case newest == nil || m.op.Revision > newest.Revision:
			newest = m.op
		}
	}
	for _, m := range moments {
		last := before[m.op]
		if m.end {
			continue
		}
		if m.op.Revision < m.op.Least {
			v.add("the result is older than revision %d: %s", m.op.Least, describe(*m.op))
		}
		if last == nil || m.op.Stale {
			continue
		}
		writes := m.op.Writes()
		if m.op.Revision < last.Revision || writes && m.op.Revision == last.Revision {
			v.add("%s\n  although before it: %s", describe(*m.op), describe(*last))
		}
	}
	return v
}

// Reads checks that each restore of a head, stale or not, returned exactly the agent's state at the
// revision that the restore reports. Other checkers cover versions from before the agent's last
// deletion.
func Reads(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "reads reflect their revision"}
	nodes := slices.Sorted(maps.Keys(final))
	if len(nodes) == 0 {
		v.Inconclusive = "no node reported its final state"
		return v
	}
	gone := deletes(ops)
	floor := floorsOf(ops).version
	for _, op := range ops {
		at := max(op.Revision, op.Least) // a not-found response has no revision
		if op.Kind != history.Restore || op.Number != 0 || op.Outcome != history.OK || at == 0 {
			continue
		}
		chain := final[nodes[0]][op.Agent]
		oldest, newest := headAt(chain, floor, at)
		// Skip the read if it may have seen a deleted version, whose revision is unknown.
		if gone[op.Agent].possible > 0 && oldest == 0 {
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
func headAt(chain Chain, floor, at uint64) (oldest, newest uint64) {
	for i, made := range chain {
		switch {
		case chain.isUnused(i, floor):
			continue
		case made.Revision > at:
			return oldest, newest
		case made.Revision != 0:
			oldest = uint64(i + 1)
		}
		newest = uint64(i + 1)
	}
	return oldest, newest
}
