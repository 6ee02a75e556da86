// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"bytes"
	"fmt"
	"math"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Linearizable checks that the saves and head restores of each agent are linearizable (G2). If the
// search takes longer than within, the verdict is inconclusive.
//
// See Herlihy and Wing, "Linearizability", 1990. The search uses porcupine.
func Linearizable(ops []history.Op, within time.Duration) Verdict {
	v := Verdict{Name: "linearizable"}
	var events []porcupine.Operation
	for _, op := range ops {
		if e, ok := event(op); ok {
			events = append(events, e)
		}
	}
	v.Checked = len(events)
	floor := floorsOf(ops).version
	model := headModel
	model.Init = func() any { return head{last: floor} }
	result, info := porcupine.CheckOperationsVerbose(model, events, within)
	switch result {
	case porcupine.Unknown:
		v.Inconclusive = fmt.Sprintf("the search for a valid order timed out after %s", within)
	case porcupine.Illegal:
		v.add("no order of the operations explains their results; see the visualization")
		var page bytes.Buffer
		if err := porcupine.Visualize(model, info, &page); err == nil {
			v.Picture = page.Bytes()
		}
	case porcupine.Ok:
	}
	return v
}

// event converts op to a porcupine operation. It returns false for operations that constrain
// nothing: those that were not executed, and reads that are unanswered or may be stale.
func event(op history.Op) (porcupine.Operation, bool) {
	reads := op.Kind == history.Restore
	switch {
	case !reads && !op.MakesVersion() && op.Kind != history.Delete, reads && op.Number != 0, op.Stale:
		return porcupine.Operation{}, false
	case op.Outcome == history.Failed && !op.Conflict, op.Outcome == history.Unknown && reads:
		return porcupine.Operation{}, false
	}
	end := int64(op.Return)
	if op.Outcome == history.Unknown {
		end = math.MaxInt64 // the operation may take effect at any time after its call
	}
	return porcupine.Operation{ClientId: op.Client, Input: op, Output: op, Call: int64(op.Call), Return: end}, true
}

// head is the model state of an agent: its current version (0 while deleted), and the last version
// number used.
type head struct {
	version, last uint64
	value         string
}

// headModel lacks Init, which depends on the namespace's floor.
var headModel = porcupine.Model{
	Partition: func(events []porcupine.Operation) (parts [][]porcupine.Operation) {
		index := map[string]int{}
		for _, e := range events {
			agent := e.Input.(history.Op).Agent
			i, ok := index[agent]
			if !ok {
				i = len(parts)
				index[agent] = i
				parts = append(parts, nil)
			}
			parts[i] = append(parts[i], e)
		}
		return parts
	},
	Step: func(state, input, _ any) (bool, any) {
		ok, next := state.(head).step(input.(history.Op))
		return ok, next
	},
	DescribeOperation: func(input, _ any) string { return describe(input.(history.Op)) },
	DescribeState: func(state any) string {
		return fmt.Sprintf("version %d %q", state.(head).version, state.(head).value)
	},
}

// step reports whether op can take effect in state h, and returns the next state.
func (h head) step(op history.Op) (bool, head) {
	meets := op.Expect == nil || *op.Expect == h.version
	switch {
	case op.Kind == history.Restore:
		return op.Version == h.version && op.Value == h.value, h
	case op.Conflict:
		return !meets && op.Version == h.version, h
	case op.Outcome == history.Unknown && !meets:
		return true, h // the condition is not met, so the operation changes nothing, and its error was lost
	case op.Kind == history.Delete:
		return meets, head{last: h.last + 1}
	case op.Outcome == history.Unknown:
		return true, head{h.last + 1, h.last + 1, op.Value}
	}
	return meets && op.Version == h.last+1, head{op.Version, op.Version, op.Value}
}
