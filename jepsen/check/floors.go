// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// floors holds the numbers above which new agents start. They are 0 in a new namespace.
type floors struct{ version, message uint64 }

func floorsOf(ops []history.Op) floors {
	for _, op := range ops {
		if op.Kind == history.Aged {
			return floors{version: op.Version, message: op.Number}
		}
	}
	return floors{}
}

// isUnused reports whether c[i] is a number below the agent's first version.
func (c Chain) isUnused(i int, floor uint64) bool { return uint64(i) < floor && c[i] == Version{} }

// Creations checks that a name without a past does not exist, and that each retry of its first save
// returns the first version.
func Creations(ops []history.Op) Verdict {
	v := Verdict{Name: "new names have no past"}
	first := floorsOf(ops).version + 1
	for _, op := range ops {
		if op.Kind != history.FirstSave {
			continue
		}
		v.Checked++
		if op.Version != 0 {
			v.add("an unused name was found: %s", describe(op))
		}
		if op.Code == hawser.CodeRequestExpired || op.Code == hawser.CodeConflict {
			v.add("the retry of a first save was rejected: %s", describe(op))
		}
		for _, number := range op.Numbers {
			if number != first {
				v.add("the first version does not have the number %d: %s", first, describe(op))
			}
		}
	}
	return v
}
