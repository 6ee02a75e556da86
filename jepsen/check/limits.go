// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// ChangeRelabel is the Reason of a [history.Limit] that replaces its key's first limit. An operator saves
// each waiting agent with the new limit. Agents that the operator misses may keep the old limit.
const ChangeRelabel = "relabel"

// maxTurns is the number of claims that one tenant may get while another tenant waits.
const maxTurns = 2

// backfillHold is the time for which a cluster that was ever restored holds back the limited agents that
// it finds under a newly served prefix. Their key may have owners that the cluster has not counted yet.
const backfillHold = time.Second

// Limits checks the claims of agents with a limit key, as watchers saw them. Each key is a tenant.
//   - In log order, no more agents with one key are claimed at once than its concurrency allows.
//   - On the cluster's clock, the claims of a key with a rate are at least its interval apart.
//   - The keys of a topic take turns. While a key has a due agent that its current limit allows, no other key gets more
//     than maxTurns claims. Newer agents without a limit count together as one key.
//
// The last rule counts claims instead of time, so it also holds during faults. It shows that a raised or
// removed limit applies to the backlog. After a restore, a cluster may hold all limited agents back for
// the duration hold.
func Limits(ops []history.Op, hold time.Duration) Verdict {
	v := Verdict{Name: "limits"}
	s := newSchedule(ops, hold)
	reached, waits, changes := 0, 0, 0
	for _, key := range slices.Sorted(maps.Keys(s.tenants)) {
		t := s.tenants[key]
		reached += v.checkBounds(t)
		for i := range t.turns {
			if w, ok := s.waitBefore(t, i); ok {
				v.checkWait(s, t, w)
				waits++
			}
		}
		if t.change != nil {
			changes++
		}
	}
	v.note(fmt.Sprintf("%d claims filled a concurrency limit, %d ended a wait, %d limits changed", reached, waits, changes))
	return v
}

// schedule holds all claims of the served agents.
type schedule struct {
	// turns is in log order.
	turns   []*turn
	tenants map[string]*tenant
	// heldUntil is the cluster time until which a restore may hold limited agents back.
	heldUntil int64
	// firstVersion is the number of each agent's first version.
	firstVersion uint64
}

// turn is a claim of a served agent.
type turn struct {
	claim
	// limit is the agent's newest [history.Limit] at the grant. It is zero for an agent without a key.
	limit history.Op
	// created is the cluster time of the agent's first version.
	created int64
	isFirst bool
	// held lists the key's claims that were held just after the grant, including this claim.
	held []*turn
	// firstDue is the earliest due time among this and the key's later turns that are an agent's first.
	firstDue int64
}

// tenant holds the claims of one limit key, in log order.
type tenant struct {
	turns []*turn
	// change is the first version with a changed limit, or nil.
	change *history.Op
}

func newSchedule(ops []history.Op, hold time.Duration) *schedule {
	s := &schedule{tenants: map[string]*tenant{}, firstVersion: floorsOf(ops).version + 1}
	created, limits, began := map[string]int64{}, map[string][]history.Op{}, int64(math.MaxInt64)
	for _, op := range ops {
		switch {
		case op.Kind == history.Step && op.Version == s.firstVersion:
			created[op.Agent], began = op.Machine, min(began, op.Machine)
		case op.Kind == history.Limit:
			limits[op.Agent] = append(limits[op.Agent], op)
			t := cmp.Or(s.tenants[op.Key], &tenant{})
			if s.tenants[op.Key] = t; op.Reason != "" && (t.change == nil || op.Revision < t.change.Revision) {
				t.change = &op
			}
		}
	}
	if len(created) > 0 {
		s.heldUntil = began + int64(hold)
	}
	for agent, claims := range claimsOf(ops) {
		for i, c := range claims {
			one := &turn{claim: c, created: created[agent], isFirst: i == 0}
			for _, limit := range limits[agent] {
				if limit.Revision < c.granted.Revision && limit.Revision >= one.limit.Revision {
					one.limit = limit
				}
			}
			s.turns = append(s.turns, one)
		}
	}
	// The grants of one revision have no visible order, so assume that the strictest limit came first.
	slices.SortFunc(s.turns, func(a, b *turn) int {
		return cmp.Or(cmp.Compare(a.granted.Revision, b.granted.Revision), cmp.Compare(capacity(a.limit), capacity(b.limit)), cmp.Compare(a.granted.Agent, b.granted.Agent))
	})
	isAged := s.firstVersion > 1 // an aged cluster has been restored
	if isAged && len(s.turns) > 0 {
		s.heldUntil = max(s.heldUntil, s.turns[0].granted.Machine+int64(backfillHold))
	}
	for _, one := range s.turns {
		if t := s.tenants[one.limit.Key]; t != nil {
			t.turns = append(t.turns, one)
		}
	}
	for _, t := range s.tenants {
		t.link()
	}
	return s
}

// link sets the fields of the key's turns that depend on its other turns.
func (t *tenant) link() {
	var held []*turn
	for _, c := range t.turns {
		held = append(slices.DeleteFunc(slices.Clone(held), func(h *turn) bool { return h.endedBefore(c.granted.Revision + 1) }), c)
		c.held = held
	}
	due := int64(math.MaxInt64)
	for _, c := range slices.Backward(t.turns) {
		if c.isFirst {
			due = min(due, c.limit.Machine)
		}
		c.firstDue = due
	}
}

// limitAt returns the key's current limit at the grant of c.
func (t *tenant) limitAt(c *turn) history.Op {
	if t.change != nil && t.change.Revision < c.granted.Revision {
		return *t.change
	}
	return c.limit
}

// checkBounds checks that a key's claims exceed no limit, and returns the number of claims that filled
// the concurrency. The claim of an agent that still has the old limit may follow either limit.
func (v *Verdict) checkBounds(t *tenant) (reached int) {
	last := map[time.Duration]*turn{} // the latest claim under each interval
	for _, c := range t.turns {
		v.Checked++
		current := t.limitAt(c)
		if n, most := uint64(len(c.held)), max(capacity(current), capacity(c.limit)); n == most {
			reached++
		} else if n > most {
			v.add("%d agents with the key %q were claimed at once: %s\n  and %s", n, current.Key, describe(c.held[0].granted), describe(c.granted))
		}
		interval := min(current.TTL, c.limit.TTL)
		if before, ok := last[interval]; ok {
			if gap := time.Duration(c.granted.Machine - before.granted.Machine); gap < interval {
				v.add("two claims with the key %q are only %s apart: %s\n  and %s", current.Key, gap, describe(before.granted), describe(c.granted))
			}
		}
		last[interval] = c
	}
	return reached
}

// capacity returns the number of agents that a [history.Limit] allows at once.
func capacity(limit history.Op) uint64 { return cmp.Or(limit.Number, math.MaxUint64) }

// wait is a period in which a key certainly had a due agent that its current limit allowed.
type wait struct {
	// since is the cluster time at which the period began. The key's claim with the index end ends it.
	since int64
	end   int
}

// waitBefore returns the wait that ends with the key's claim i, and reports whether the key waited. It
// relies only on agents that were never claimed, because a retry may be delayed.
func (s *schedule) waitBefore(t *tenant, i int) (w wait, ok bool) {
	end, current := t.turns[i].granted, t.limitAt(t.turns[i])
	w = wait{end: i, since: max(t.turns[i].firstDue, s.heldUntil, t.freeSince(i, capacity(current)))}
	if i > 0 {
		w.since = max(w.since, t.turns[i-1].granted.Machine+int64(current.TTL))
	}
	if current.Reason == "" {
		return w, w.since < end.Machine
	}
	w.since = max(w.since, current.Machine)
	for _, later := range t.turns[i:] {
		switch {
		case later.created > end.Machine:
		case later.limit.Reason == "" || later.limit.Revision > end.Revision:
			return w, false // the agent still had the old limit
		case later.limit.Version > s.firstVersion:
			w.since = max(w.since, later.limit.Machine) // the change is complete with the operator's last save
		}
	}
	return w, w.since < end.Machine
}

// freeSince returns the cluster time at which the key had a free slot again after its first n claims, if
// it has the given number of slots. It returns 0 if those claims left a slot free.
func (t *tenant) freeSince(n int, slots uint64) int64 {
	if n == 0 || uint64(len(t.turns[n-1].held)) < slots {
		return 0
	}
	var ends []int64
	for _, c := range t.turns[n-1].held {
		ends = append(ends, cmp.Or(c.ended.Machine, math.MaxInt64))
	}
	slices.Sort(ends)
	return ends[uint64(len(ends))-slots]
}

// checkWait checks the claims that other tenants got during a wait of t.
func (v *Verdict) checkWait(s *schedule, t *tenant, w wait) {
	end := t.turns[w.end]
	first, _ := slices.BinarySearchFunc(s.turns, w.since+1, func(c *turn, at int64) int { return cmp.Compare(c.granted.Machine, at) })
	ahead := map[string][]*turn{}
	for _, c := range s.turns[first:] {
		if c.granted.Machine >= end.granted.Machine {
			break
		}
		if c.limit.Value != end.limit.Value {
			continue // another topic has other workers
		}
		if c.limit.Number != 0 || c.limit.TTL != 0 {
			ahead[c.limit.Key] = append(ahead[c.limit.Key], c)
		} else if c.created > w.since {
			ahead[""] = append(ahead[""], c)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(ahead)) {
		if list := ahead[key]; len(list) > maxTurns {
			v.add("the key %q could run, but waited for %s, in which the key %q got %d claims: %s\n  before %s",
				end.limit.Key, time.Duration(end.granted.Machine-w.since), key, len(list), describe(list[len(list)-1].granted), describe(end.granted))
		}
	}
}
