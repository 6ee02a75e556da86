// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// transfers merges all calls for each transaction, and returns the results by transaction ID. It
// checks that all callers receive the same decision, and that a retry is recognized as the same
// transaction.
func (v *Verdict) transfers(ops []history.Op) map[string]history.Op {
	all := map[string]history.Op{}
	for _, op := range ops {
		if op.Kind != history.Transfer {
			continue
		}
		if op.Code == hawser.CodeRequestMismatch {
			v.add("it was taken for another transaction: %s", describe(op))
		}
		before, again := all[op.Value]
		if !again {
			all[op.Value] = op
			continue
		}
		if isDecided(before) && isDecided(op) && (before.Outcome != op.Outcome || !slices.Equal(before.Numbers, op.Numbers)) {
			v.add("%s\n  and another decision: %s", describe(before), describe(op))
		}
		all[op.Value] = joined(before, op)
	}
	return all
}

// isDecided reports whether op received the transaction's decision.
func isDecided(op history.Op) bool {
	return op.Outcome == history.OK || op.Outcome == history.Failed && op.Reason != ""
}

// joined merges two calls for one transaction. The result has the decision if either call received
// it, and counts as never begun only if both calls do. It spans from the first call to the first
// response with the decision.
func joined(a, b history.Op) history.Op {
	known := a
	switch {
	case isDecided(a) && isDecided(b):
		known.Return = min(a.Return, b.Return)
	case isDecided(b):
		known = b
	case isDecided(a):
	case a.Outcome != b.Outcome:
		known.Outcome = history.Unknown
	}
	known.Call = min(a.Call, b.Call)
	return known
}
