// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Restored is a node's response, at the end of a run, to a read of a version that it lists.
type Restored struct {
	Agent string
	// Number is the requested version, or 0 for the head. Version is the returned version.
	Number, Version uint64
	// Value is the saved value, or a placeholder for unrecognized content.
	Value string
	// Error is the error of the read, or "".
	Error string
}

// Contents checks that every node can serve each version that it lists from its own storage, with
// the content that was saved (G1).
func Contents(restored map[string][]Restored, final Final) Verdict {
	v := Verdict{Name: "contents are readable"}
	heads := 0
	for _, node := range slices.Sorted(maps.Keys(final)) {
		if len(restored[node]) == 0 && len(final[node]) > 0 {
			v.Inconclusive = fmt.Sprintf("no version was read from node %s", node)
		}
		for _, is := range restored[node] {
			v.Checked++
			chain, number := final[node][is.Agent], is.Number
			if number == 0 {
				heads++
				number = uint64(len(chain))
			}
			switch {
			case is.Error != "":
				v.add("node %s lists version %d of agent %s but cannot return it: %s", node, number, is.Agent, is.Error)
			case number == 0 || number > uint64(len(chain)) || is.Version != number:
				v.add("node %s lists %d versions of agent %s but returns version %d instead of %d", node, len(chain), is.Agent, is.Version, is.Number)
			case is.Value != chain[number-1].Value:
				v.add("node %s lists %q as version %d of agent %s but returns %q", node, chain[number-1].Value, number, is.Agent, is.Value)
			}
		}
	}
	v.note(fmt.Sprintf("%d heads", heads))
	return v
}

// Span is an interval on the history's clock.
type Span struct{ Begin, End time.Duration }

// Corrupt checks that no client received a corruption error (G1), except while a node's file was
// damaged.
func Corrupt(ops []history.Op, damaged []Span) Verdict {
	v := Verdict{Name: "nothing is corrupt"}
	explained := 0
	for _, op := range ops {
		v.Checked++
		if !strings.HasPrefix(op.Error, history.Corrupt) {
			continue
		}
		if slices.ContainsFunc(damaged, func(s Span) bool { return op.Call < s.End && s.Begin < op.Return }) {
			explained++
			continue
		}
		v.add("corruption was reported although no file was damaged: %s", describe(op))
	}
	if explained > 0 {
		v.note(fmt.Sprintf("%d calls reported corruption while a file was damaged", explained))
	}
	return v
}
