// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Crews checks that rollbacks to cuts neither lose nor repeat a message or a question: each clerk
// handles exactly the number that follows its state. The value of a withdrawn question ends with the reason,
// so it fails too.
func Crews(ops []history.Op) Verdict {
	v := Verdict{Name: "crews continue from their cuts"}
	for _, op := range ops {
		if op.Kind != history.Handle || op.Outcome != history.OK {
			continue
		}
		if v.Checked++; op.Value != fmt.Sprint(op.Number) {
			v.add("%s expected the number %d: %s", op.Agent, op.Number, describe(op))
		}
	}
	return v
}
