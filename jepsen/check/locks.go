// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Locks checks locks that guard an external resource:
//   - Fences increase from one grant to the next, in log order.
//   - Each fence was granted before a client held or used it.
//   - No two clients are certain at the same time that they hold a lock.
//   - The resource never accepts an older fence after a newer one, and each writer receives the
//     resource's actual decision.
func Locks(ops []history.Op) Verdict {
	v := Verdict{Name: "locks"}
	v.checkOwners(ops)
	granted := v.checkGrants(ops)
	v.checkResource(ops, granted)
	return v
}

// grant identifies one grant of a claim or lock by its fence.
type grant struct {
	agent  string
	number uint64
}

// checkGrants checks the grant events that watchers received, and returns them all.
func (v *Verdict) checkGrants(ops []history.Op) map[grant]history.Op {
	type stream struct {
		watcher int
		agent   string
	}
	granted := map[grant]history.Op{}
	last := map[stream]history.Op{}
	for _, op := range ops {
		if op.Kind != history.Granted {
			continue
		}
		v.Checked++
		at, by := grant{op.Agent, op.Epoch}, stream{op.Client, op.Agent}
		if before, ok := last[by]; ok && (op.Epoch <= before.Epoch || op.Revision <= before.Revision) {
			v.add("a fence did not increase: %s\n  and then %s", describe(before), describe(op))
		}
		last[by] = op
		if other, ok := granted[at]; ok && (other.Value != op.Value || other.Revision != op.Revision) {
			v.add("two watchers received different grants: %s\n  and %s", describe(other), describe(op))
		}
		granted[at] = op
	}
	for _, op := range ops {
		if _, ok := granted[grant{op.Agent, op.Epoch}]; op.Kind == history.Own && !ok {
			v.add("no watcher received the grant: %s", describe(op))
		}
	}
	return granted
}

// checkResource checks the resource's decisions on writes, in the resource's order, and checks that the
// writers received the same decisions.
func (v *Verdict) checkResource(ops []history.Op, granted map[grant]history.Op) {
	newest := map[string]history.Op{} // the last accepted write of each lock
	judged := map[string]history.Op{}
	refused := 0
	for _, op := range ops {
		if op.Kind != history.Decision {
			continue
		}
		v.Checked++
		judged[op.Value] = op
		before, known := newest[op.Agent]
		_, is := granted[grant{op.Agent, op.Epoch}]
		switch accepted := op.Outcome == history.OK; {
		case accepted && known && op.Epoch < before.Epoch:
			v.add("an older fence was accepted: %s\n  after %s", describe(op), describe(before))
		case accepted && !is:
			v.add("a fence was accepted that was never granted: %s", describe(op))
		case accepted:
			newest[op.Agent] = op
		case !known || op.Epoch >= before.Epoch:
			v.add("a fence was rejected, but no newer fence was seen: %s", describe(op))
		default:
			refused++
		}
	}
	late := 0
	for _, op := range ops {
		is, known := judged[op.Value]
		if op.Kind == history.Write && op.Outcome == history.Unknown && known && is.Call > op.Return {
			late++
		}
		if op.Kind != history.Write || op.Outcome == history.Unknown {
			continue
		}
		if v.Checked++; !known || is.Outcome != op.Outcome {
			v.add("the resource has no record of the result that its writer received: %s", describe(op))
		}
	}
	if refused > 0 {
		v.note(fmt.Sprintf("%d writes with an old fence rejected", refused))
	}
	if late > 0 {
		v.note(fmt.Sprintf("%d decided after their writer had given up", late))
	}
}

// Semaphores checks locks with several holders. Fences increase from grant to grant in log order,
// each belongs to one client, and each was granted before it was held. The number of clients that
// are certain of holding a semaphore never exceeds its capacity.
func Semaphores(ops []history.Op) Verdict {
	v := Verdict{Name: "semaphores"}
	v.checkGrants(ops)
	owned, capacity := v.checkEpochs(ops), capacitiesOf(ops)
	peak := 0
	for _, agent := range slices.Sorted(maps.Keys(owned)) {
		for _, op := range owned[agent] {
			certain := certainAt(owned[agent], op)
			peak = max(peak, len(certain))
			if len(certain) > capacity.of(agent) {
				v.add("%d concurrent holders exceed the capacity of %d: %s", len(certain), capacity.of(agent), describeAll(certain))
			}
		}
	}
	if peak > 0 {
		v.note(fmt.Sprintf("up to %d concurrent holders", peak))
	}
	return v
}

// certainAt returns the holders that are certain that they hold their claim or lock when op starts.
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

// capacities maps the name of a semaphore to its maximum number of holders.
type capacities map[string]int

func capacitiesOf(ops []history.Op) capacities {
	p := capacities{}
	for _, op := range ops {
		if op.Kind == history.Semaphore {
			p[op.Agent] = int(op.Number)
		}
	}
	return p
}

func (p capacities) of(agent string) int { return max(1, p[agent]) }
