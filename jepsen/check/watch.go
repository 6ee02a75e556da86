// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Delivery records one version event that a watcher received.
type Delivery struct {
	Revision uint64
	Agent    string
	Number   uint64
}

// Watches checks the events that watchers received over the whole run (G6): every version once, at
// its revision, in order, and nothing else. Versions that were deleted later cannot be checked.
func Watches(watchers map[string][]Delivery, final Final) Verdict {
	v := Verdict{Name: "watches"}
	nodes := slices.Sorted(maps.Keys(final))
	if len(nodes) == 0 {
		v.Inconclusive = "no node reported its final state"
		return v
	}
	var stored []Delivery
	for agent, chain := range final[nodes[0]] {
		for i, made := range chain {
			if made == (Version{}) {
				continue // the version was deleted
			}
			stored = append(stored, Delivery{made.Revision, agent, uint64(i + 1)})
		}
	}
	order := func(a, b Delivery) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Agent, b.Agent), cmp.Compare(a.Number, b.Number))
	}
	slices.SortFunc(stored, order)
	for _, name := range slices.Sorted(maps.Keys(watchers)) {
		received := watchers[name]
		v.Checked += len(received)
		for i := 1; i < len(received); i++ {
			if received[i].Revision < received[i-1].Revision {
				v.add("watcher %s received %+v after %+v", name, received[i], received[i-1])
			}
		}
		received = slices.DeleteFunc(slices.Clone(received), func(t Delivery) bool {
			chain, ok := final[nodes[0]][t.Agent]
			return ok && (len(chain) == 0 || t.Number <= uint64(len(chain)) && chain[t.Number-1] == Version{})
		})
		slices.SortFunc(received, order) // events of one revision arrive in any order
		v.difference(name, received, stored)
	}
	return v
}

// difference adds a violation for each difference between two sorted lists.
func (v *Verdict) difference(name string, received, stored []Delivery) {
	for len(received) > 0 || len(stored) > 0 {
		switch {
		case len(stored) == 0 || len(received) > 0 && received[0].Revision < stored[0].Revision:
			v.add("watcher %s received %+v, which does not exist or is a duplicate", name, received[0])
			received = received[1:]
		case len(received) == 0 || received[0].Revision > stored[0].Revision:
			v.add("watcher %s did not receive %+v", name, stored[0])
			stored = stored[1:]
		case received[0] != stored[0]:
			v.add("watcher %s received %+v, but %+v is stored", name, received[0], stored[0])
			received, stored = received[1:], stored[1:]
		default:
			received, stored = received[1:], stored[1:]
		}
	}
}

// Holds checks the grant and end events of claims and locks (guarantee G6). All watchers must
// receive the same events, each once. Each end must follow its grant, and each grant must follow
// the previous end or, for a semaphore, stay within its capacity. The caller guarantees that all
// watchers have caught up to the revision last.
func Holds(ops []history.Op, watchers []int, last uint64) Verdict {
	v := Verdict{Name: "watches of holds"}
	received := map[int][]history.Op{}
	for _, op := range ops {
		if (op.Kind == history.Granted || op.Kind == history.Ended) && op.Revision <= last {
			received[op.Client] = append(received[op.Client], op)
		}
	}
	capacity := capacitiesOf(ops)
	for _, w := range watchers {
		v.Checked += len(received[w])
		v.checkCapacity(received[w], capacity)
		v.checkSameEvents(watchers[0], w, received)
	}
	return v
}

// checkSameEvents checks that two watchers received the same events.
func (v *Verdict) checkSameEvents(one, other int, received map[int][]history.Op) {
	first, second := received[one], received[other]
	for k := range min(len(first), len(second)) {
		a, b := first[k], second[k]
		if b.Client, b.Call, b.Return = a.Client, a.Call, a.Return; describe(a) != describe(b) {
			v.add("watchers %d and %d received different events: %s\n  and %s", one, other, describe(a), describe(b))
			return
		}
	}
	if len(first) != len(second) {
		longer := first
		if len(second) > len(first) {
			longer = second
		}
		v.add("watchers %d and %d received %d and %d grants and ends; only one received: %s",
			one, other, len(first), len(second), describe(longer[min(len(first), len(second))]))
	}
}

// checkCapacity checks that no claim or lock has more holders than its capacity allows, and that
// each end event matches a current holder. The first end may belong to a grant from before the
// watch started.
func (v *Verdict) checkCapacity(received []history.Op, capacity capacities) {
	last := map[string]history.Op{}
	held := map[grant]bool{}
	count := map[string]int{}
	for _, op := range received {
		before, ok := last[op.Agent]
		last[op.Agent] = op
		at := grant{op.Agent, op.Epoch}
		switch {
		case op.Kind == history.Granted && count[op.Agent] >= capacity.of(op.Agent):
			v.add("a hold was granted again before it had ended: %s\n  and then %s", describe(before), describe(op))
		case op.Kind == history.Ended && ok && !held[at]:
			v.add("an end does not match the current hold: %s\n  and then %s", describe(before), describe(op))
		case op.Revision < before.Revision:
			v.add("events are out of log order: %s\n  and then %s", describe(before), describe(op))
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
