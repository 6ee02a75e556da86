// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"maps"
	"slices"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Unarchived checks what was restored out of archives into the running cluster: each
// one is there once, as the version after the head that it depended on, with the
// content of the version that was archived. One that was refused has made no agent.
func Unarchived(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "restores from archives"}
	for _, op := range ops {
		if op.Kind != history.Unarchive {
			continue
		}
		if op.Outcome == history.OK && op.Version != *op.Expect+1 {
			v.add("it is not the version after %d: %s", *op.Expect, describe(op))
			continue
		}
		for _, node := range slices.Sorted(maps.Keys(final)) {
			v.unarchived(op, node, final[node])
		}
	}
	return v
}

// unarchived compares one with what a node has.
func (v *Verdict) unarchived(op history.Op, node string, chains map[string]Chain) {
	number, isNew := *op.Expect+1, *op.Expect == 0 // nobody else makes an agent of that name
	made, archived := chains[op.Agent].at(number), chains[op.Agents[0]].at(op.Number)
	switch {
	case op.Outcome == history.OK:
		v.Checked++
		if made.Value != archived.Value || made.Revision != op.Revision {
			v.add("node %s has %+v as version %d of it, and %+v was archived: %s", node, made, number, archived, describe(op))
		}
	case !isNew || made == Version{}:
	case op.Outcome == history.Failed:
		v.add("node %s has an agent of what was refused: %s", node, describe(op))
	case made.Value != archived.Value:
		v.add("node %s has %+v as version %d of it, and %+v was archived: %s", node, made, number, archived, describe(op))
	}
}

// at returns a version of a chain, the zero value if there is none.
func (c Chain) at(number uint64) Version {
	if number == 0 || number > uint64(len(c)) {
		return Version{}
	}
	return c[number-1]
}
