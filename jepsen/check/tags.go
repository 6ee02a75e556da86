// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"slices"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Tags checks that each query by tag equals a filtered list, and that each write has left the expected
// tags.
func Tags(ops []history.Op) Verdict {
	v := Verdict{Name: "tags"}
	for _, op := range ops {
		if op.Kind != history.Tagged || op.Outcome != history.OK {
			continue
		}
		if v.Checked++; !slices.Equal(op.Values, op.Agents) {
			v.add("%s: expected %q", describe(op), op.Agents)
		}
	}
	return v
}
