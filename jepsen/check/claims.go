// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Fencing checks agents that are written by their owners, or by any client while unclaimed (G4):
//   - Epochs never decrease from version to version, and increase with each grant and each end of a
//     claim.
//   - Each version was saved by the owner of its epoch, between the grant and the end in log order.
//   - Each epoch belongs to one client, and no two clients own an agent at once.
//   - A version without an epoch was saved while the agent had no owner, and the agent had been
//     unclaimed since its last owner or never had one.
//   - A claim that is handed over goes to the named instance, if that instance is still waiting.
func Fencing(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "fencing"}
	f := fences{ops: ops, saved: map[string]history.Op{}, claims: claimsOf(ops), floor: floorsOf(ops).version}
	for _, op := range ops {
		if op.Kind != history.Save {
			continue
		}
		if f.saved[op.Value] = op; op.Deposed && op.Outcome == history.OK {
			v.add("the claim had been released: %s", describe(op))
		}
	}
	v.checkOwners(ops)
	v.checkGrants(ops)
	v.checkEpochsRise(f.claims)
	v.checkHandovers(ops, f.claims)
	open := 0
	for _, node := range slices.Sorted(maps.Keys(final)) {
		for _, agent := range slices.Sorted(maps.Keys(final[node])) {
			open = max(open, f.chain(&v, node, agent, final[node][agent]))
		}
	}
	if open > 0 {
		v.note(fmt.Sprintf("%d versions were saved to an unfenced agent", open))
	}
	return v
}

// fences indexes a history, to look up which client was allowed to save at a given point.
type fences struct {
	ops    []history.Op
	saved  map[string]history.Op
	claims claimsByAgent
	floor  uint64
}

// chain checks a node's versions of an agent, and returns the number of versions without an epoch.
func (f *fences) chain(v *Verdict, node, agent string, chain Chain) (open int) {
	last := uint64(0)
	for i, made := range chain {
		if chain.isUnused(i, f.floor) {
			continue
		}
		v.Checked++
		op, known := f.saved[made.Value]
		is := fmt.Sprintf("node %s: version %d of agent %s", node, i+1, agent)
		switch {
		case known && op.Epoch != made.Epoch:
			v.add("%s has epoch %d, but: %s", is, made.Epoch, describe(op))
		case made.Epoch == 0:
			open++
			if why := f.whyNotOpen(agent, made, op); why != "" {
				v.add("%s was saved without a claim while the agent was fenced: %s", is, why)
			}
		case made.Epoch < last:
			v.add("%s has epoch %d, but an earlier version has epoch %d", is, made.Epoch, last)
		default:
			if t := f.claims.of(agent, made.Epoch); t == nil || !t.heldAt(made.Revision) {
				v.add("%s has epoch %d, whose claim was not held at revision %d: %+v", is, made.Epoch, made.Revision, t)
			}
		}
		last = max(last, made.Epoch)
	}
	return open
}

// whyNotOpen explains why the agent could not have accepted a save without a claim. It returns ""
// if the agent could have accepted the save. An unclaim that ended no claim has no known revision,
// so it may have taken effect at any time during its call.
func (f *fences) whyNotOpen(agent string, made Version, save history.Op) string {
	last := f.claims.before(agent, made.Revision)
	if last == nil {
		return "" // the agent never had an owner, so it accepts saves without a claim
	}
	if !last.endedBefore(made.Revision) {
		return "the agent had an owner: " + describe(last.granted)
	}
	claimed := notBefore(f.ops, last.granted.Revision)
	for _, op := range f.ops {
		if op.Kind != history.Unclaim || op.Agent != agent || op.Outcome == history.Failed {
			continue
		}
		if i := f.claims.endedBy(op); i >= 0 {
			if f.claims[agent][i].granted.Epoch == last.granted.Epoch {
				return ""
			}
			continue
		}
		begun := save.Outcome != history.OK || op.Call < save.Return
		if begun && (op.Outcome == history.Unknown || op.Return > claimed) {
			return ""
		}
	}
	return "the agent was not unclaimed since " + describe(last.granted)
}

// checkEpochsRise checks that the end of a claim also consumes an epoch, so that an epoch observed during a
// claim is not valid after it.
func (v *Verdict) checkEpochsRise(all claimsByAgent) {
	for _, agent := range slices.Sorted(maps.Keys(all)) {
		list := all[agent]
		for i := 1; i < len(list); i++ {
			if before, after := list[i-1].granted, list[i].granted; after.Epoch < before.Epoch+2 {
				v.add("the epoch did not increase after a claim ended: %s\n  and then %s", describe(before), describe(after))
			}
		}
	}
}

// claim is one claim of an agent, from its grant to its end in log order. It holds the first
// observation of each event.
type claim struct {
	granted history.Op
	// ended is the watch event for the end of the claim. Its revision is 0 if no watcher saw the
	// claim end.
	ended history.Op
}

// endedBefore reports whether the claim ended before revision.
func (t *claim) endedBefore(revision uint64) bool {
	return t.ended.Revision != 0 && t.ended.Revision < revision
}

// heldAt reports whether the claim was held at revision.
func (t *claim) heldAt(revision uint64) bool {
	return t.granted.Revision < revision && (t.ended.Revision == 0 || revision < t.ended.Revision)
}

// claimsByAgent lists the claims of each agent, in order.
type claimsByAgent map[string][]claim

func claimsOf(ops []history.Op) claimsByAgent {
	known := map[grant]*claim{}
	for _, op := range ops {
		if op.Kind != history.Granted && op.Kind != history.Ended {
			continue
		}
		at := grant{op.Agent, op.Epoch}
		if known[at] == nil {
			known[at] = &claim{}
		}
		seen := &known[at].granted
		if op.Kind == history.Ended {
			seen = &known[at].ended
		}
		if seen.Revision == 0 || op.Call < seen.Call {
			*seen = op
		}
	}
	all := claimsByAgent{}
	for at, t := range known {
		if t.granted.Revision != 0 {
			all[at.agent] = append(all[at.agent], *t)
		}
	}
	for _, list := range all {
		slices.SortFunc(list, func(a, b claim) int { return cmp.Compare(a.granted.Revision, b.granted.Revision) })
	}
	return all
}

// of returns the claim with the given epoch, or nil if no watcher saw it.
func (t claimsByAgent) of(agent string, epoch uint64) *claim {
	list := t[agent]
	if i := slices.IndexFunc(list, func(one claim) bool { return one.granted.Epoch == epoch }); i >= 0 {
		return &list[i]
	}
	return nil
}

// before returns the last claim granted before revision, or nil.
func (t claimsByAgent) before(agent string, revision uint64) (last *claim) {
	for i, one := range t[agent] {
		if one.granted.Revision < revision {
			last = &t[agent][i]
		}
	}
	return last
}

// endedBy returns the index of the claim whose end reason matches op, or -1.
func (t claimsByAgent) endedBy(op history.Op) int {
	return slices.IndexFunc(t[op.Agent], func(one claim) bool { return one.ended.Reason == reasonOf(op) })
}

// notBefore returns a time at which the given revision did not exist yet. That is the latest start
// time of an operation whose response had an earlier revision.
func notBefore(ops []history.Op, revision uint64) (last time.Duration) {
	for _, op := range ops {
		if op.Outcome == history.OK && op.Revision != 0 && op.Revision < revision && !op.Stale {
			last = max(last, op.Call)
		}
	}
	return last
}

const (
	handedOver = "handed over to "
	unclaimed  = "unclaimed"
)

// reasonOf returns the reason that watchers receive when op ends a claim.
func reasonOf(op history.Op) string {
	if op.Kind == history.Unclaim {
		return unclaimed + ": " + op.Value
	}
	return fmt.Sprintf("%s%q: %s", handedOver, op.To, op.Value)
}

// checkHandovers checks handovers and unclaims:
//   - A refused operation ended no claim.
//   - A successful handover ended a claim, unless the target already owned the agent.
//   - No claim ends for either reason without a matching request.
//   - After a handover, the agent goes to the named instance if that instance is still waiting.
//
// The instance was certainly still waiting if its lease is granted the agent later, because a lease
// that leaves the queue never rejoins it.
func (v *Verdict) checkHandovers(ops []history.Op, all claimsByAgent) {
	asked := map[string]bool{}
	handed, went, opened := 0, 0, 0
	for _, op := range ops {
		if op.Kind != history.HandOver && op.Kind != history.Unclaim {
			continue
		}
		v.Checked++
		asked[reasonOf(op)] = true
		i := all.endedBy(op)
		switch {
		case op.Outcome == history.Failed && i >= 0:
			v.add("a rejected request ended a claim: %s\n  at %s", describe(op), describe(all[op.Agent][i].ended))
		case op.Kind == history.Unclaim:
			if op.Outcome == history.OK {
				opened++
			}
		case op.Outcome == history.OK && i < 0 && !all.mayBeNoOp(ops, op):
			v.add("a claim was handed over, but did not end: %s", describe(op))
		case i >= 0:
			handed++
			if all.grantedNext(v, op, i) {
				went++
			}
		}
	}
	for _, list := range all {
		for _, t := range list {
			if r := t.ended.Reason; (strings.HasPrefix(r, handedOver) || strings.HasPrefix(r, unclaimed)) && !asked[r] {
				v.add("a claim ended without a request: %s", describe(t.ended))
			}
		}
	}
	if handed+opened > 0 {
		v.note(fmt.Sprintf("%d claims handed over, %d of them to a waiter; %d unclaimed", handed, went, opened))
	}
}

// mayBeNoOp reports whether the handover op may have been a no-op: another client handed a claim
// to the same instance, or the instance reached the front of the queue while op was in flight.
func (t claimsByAgent) mayBeNoOp(ops []history.Op, op history.Op) bool {
	return slices.ContainsFunc(t[op.Agent], func(one claim) bool {
		return strings.HasPrefix(one.ended.Reason, fmt.Sprintf("%s%q: ", handedOver, op.To)) ||
			one.granted.To == op.To && one.granted.Call >= op.Call && notBefore(ops, one.granted.Revision) <= op.Return
	})
}

// grantedNext reports whether the lease in op, the target of a handover, received the agent's next
// claim after the claim with index i. It adds a violation if that lease should have received the
// claim but did not.
func (t claimsByAgent) grantedNext(v *Verdict, op history.Op, i int) bool {
	list := t[op.Agent]
	if i+1 == len(list) {
		return false
	}
	if list[i+1].granted.Value == op.Lease {
		return true
	}
	for _, later := range list[i+2:] {
		if later.granted.Value == op.Lease {
			v.add("a claim was handed over to one waiter, but granted to another: %s\n  at %s\n  and then %s\n  and only then %s",
				describe(op), describe(list[i].ended), describe(list[i+1].granted), describe(later.granted))
		}
	}
	return false
}
