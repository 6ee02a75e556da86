// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Semaphores checks locks with several holders. Fences increase from grant to grant in log order,
// each belongs to one client, and each was granted before it was held. The number of clients that
// are certain of holding a semaphore never exceeds its slots.
func Semaphores(ops []history.Op) Verdict {
	v := Verdict{Name: "semaphores"}
	v.grants(ops)
	owned, places := v.numbers(ops), placesOf(ops)
	most := 0
	for _, agent := range slices.Sorted(maps.Keys(owned)) {
		for _, op := range owned[agent] {
			certain := certainAt(owned[agent], op)
			most = max(most, len(certain))
			if len(certain) > places.of(agent) {
				v.add("%d hold it at a time, and it has %d places: %s", len(certain), places.of(agent), describeAll(certain))
			}
		}
	}
	if most > 0 {
		v.note(fmt.Sprintf("up to %d held one at a time", most))
	}
	return v
}

// certainAt returns the holders that are certain of their grant when op starts.
func certainAt(owned []history.Op, op history.Op) (certain []history.Op) {
	for _, other := range owned {
		if other.Call <= op.Call && op.Call < other.Sure {
			certain = append(certain, other)
		}
	}
	return certain
}

func describeAll(ops []history.Op) (text string) {
	for _, op := range ops {
		text += "\n  " + describe(op)
	}
	return text
}

// places maps the name of a semaphore to its number of slots.
type places map[string]int

func placesOf(ops []history.Op) places {
	p := places{}
	for _, op := range ops {
		if op.Kind == history.Semaphore {
			p[op.Agent] = int(op.Number)
		}
	}
	return p
}

func (p places) of(agent string) int { return max(1, p[agent]) }
