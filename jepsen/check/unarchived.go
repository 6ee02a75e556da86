// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"maps"
	"slices"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Unarchived checks restores from archives into the running cluster. Each must appear once, as the
// version after the expected head, with the archived content. A refused restore must not create an
// agent.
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

// unarchived compares one restore with the final state of a node.
func (v *Verdict) unarchived(op history.Op, node string, chains map[string]Chain) {
	number, isNew := *op.Expect+1, *op.Expect == 0 // no other client creates an agent with this name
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

// at returns the version with the given number, or the zero Version.
func (c Chain) at(number uint64) Version {
	if number == 0 || number > uint64(len(c)) {
		return Version{}
	}
	return c[number-1]
}
