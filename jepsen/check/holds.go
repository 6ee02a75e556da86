// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import "github.com/hawserdb/hawser/jepsen/history"

// Holds checks the grant and end events of claims and locks (G6). All watchers must receive the
// same events, each once. Each end must follow its grant, and each grant must follow the previous
// end or, for a semaphore, find a free slot. The caller guarantees that all watchers have caught up
// to the revision last.
func Holds(ops []history.Op, watchers []int, last uint64) Verdict {
	v := Verdict{Name: "watches of holds"}
	told := map[int][]history.Op{}
	for _, op := range ops {
		if (op.Kind == history.Granted || op.Kind == history.Ended) && op.Revision <= last {
			told[op.Client] = append(told[op.Client], op)
		}
	}
	places := placesOf(ops)
	for _, w := range watchers {
		v.Checked += len(told[w])
		v.turns(told[w], places)
		v.same(watchers[0], w, told)
	}
	return v
}

// same checks that two watchers received the same events.
func (v *Verdict) same(one, other int, told map[int][]history.Op) {
	first, second := told[one], told[other]
	for k := range min(len(first), len(second)) {
		a, b := first[k], second[k]
		if b.Client, b.Call, b.Return = a.Client, a.Call, a.Return; describe(a) != describe(b) {
			v.add("watchers %d and %d were not told the same: %s\n  and %s", one, other, describe(a), describe(b))
			return
		}
	}
	if len(first) != len(second) {
		longer := first
		if len(second) > len(first) {
			longer = second
		}
		v.add("watchers %d and %d were told %d and %d grants and ends; only one was told of: %s",
			one, other, len(first), len(second), describe(longer[min(len(first), len(second))]))
	}
}

// turns checks that no claim or lock has more holders than slots, and that each end matches a
// current holder. The first end may belong to a grant from before the watch started.
func (v *Verdict) turns(told []history.Op, places places) {
	last := map[string]history.Op{}
	held := map[grant]bool{}
	count := map[string]int{}
	for _, op := range told {
		before, ok := last[op.Agent]
		last[op.Agent] = op
		at := grant{op.Agent, op.Epoch}
		switch {
		case op.Kind == history.Granted && count[op.Agent] >= places.of(op.Agent):
			v.add("it was granted before it had ended: %s\n  and then %s", describe(before), describe(op))
		case op.Kind == history.Ended && ok && !held[at]:
			v.add("an end is not of what is held: %s\n  and then %s", describe(before), describe(op))
		case op.Revision < before.Revision:
			v.add("the order of the log goes back: %s\n  and then %s", describe(before), describe(op))
		}
		switch {
		case op.Kind == history.Granted:
			held[at] = true
			count[op.Agent]++
		case held[at]:
			delete(held, at)
			count[op.Agent]--
		}
	}
}
