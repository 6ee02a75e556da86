// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Orders checks transactions whose IDs are used repeatedly:
//   - An ID commits at most once, with the amount of a call that did not fail.
//   - Every successful call returns that commit, and all but one are marked as repeated.
//   - A call that follows a commit is not aborted, and a call that follows an abort makes a new attempt.
//   - Only calls with different amounts cause a mismatch.
//   - No call is refused as invalid, and every decision has an attempt.
func Orders(ops []history.Op, ledgers []Ledger) Verdict {
	v := Verdict{Name: "orders commit at most once"}
	ops = ordersIn(ops)
	calls := map[string][]history.Op{}
	for _, op := range ops {
		calls[op.Value] = append(calls[op.Value], op)
	}
	for _, id := range slices.Sorted(maps.Keys(calls)) {
		v.checkRepeats(calls[id])
	}
	for _, l := range withStates(ledgers) {
		v.checkPayments(l, ops, calls)
	}
	v.checkAnswers(ops)
	v.note(fmt.Sprintf("%d calls returned an earlier commit", countOps(ops, func(op history.Op) bool { return op.Repeated })))
	return v
}

func ordersIn(ops []history.Op) []history.Op {
	return slices.DeleteFunc(slices.Clone(ops), func(op history.Op) bool { return op.Kind != history.Order })
}

// checkRepeats compares the calls for one ID with each other.
func (v *Verdict) checkRepeats(calls []history.Op) {
	if n := countOps(calls, func(op history.Op) bool { return op.Outcome == history.OK && !op.Repeated }); n > 1 {
		v.add("%d calls for %s committed, and are not marked as repeated", n, calls[0].Value)
	}
	for _, op := range calls {
		differs := func(other history.Op) bool { return other.Sum != op.Sum && other.Call < op.Return }
		if op.Code == hawser.CodeRequestMismatch && !slices.ContainsFunc(calls, differs) {
			v.add("a mismatch, although no call had another amount: %s", describe(op))
		}
		for _, before := range calls {
			switch {
			case before.Revision == 0 || before.Return >= op.Call:
			case before.Outcome == history.OK && contradictsCommit(op, before):
				v.add("%s\n  ignores the commit: %s", describe(op), describe(before))
			case op.Code == hawser.CodeTxnAborted && op.Revision <= before.Revision:
				v.add("%s\n  made no new attempt after: %s", describe(op), describe(before))
			}
		}
	}
}

// contradictsCommit reports whether op has an error that is impossible after the commit.
func contradictsCommit(op, commit history.Op) bool {
	if op.Code == hawser.CodeRequestMismatch {
		return op.Sum == commit.Sum
	}
	return slices.Contains([]hawser.Code{hawser.CodeTxnAborted, hawser.CodeTxnLocked, hawser.CodeTxnUndone, hawser.CodeRequestExpired}, op.Code)
}

// checkPayments compares the stored payments with the calls. calls holds ops by ID.
func (v *Verdict) checkPayments(l Ledger, ops []history.Op, calls map[string][]history.Op) {
	paid := map[string]Posting{}
	for _, p := range l.Postings {
		if p.State.Change <= 0 {
			continue // Money checks the payer's side
		}
		v.Checked++
		if first, ok := paid[p.State.Order]; ok {
			v.add("%s: an order was paid twice: %+v and %+v", l.Source, first, p)
			continue
		}
		paid[p.State.Order] = p
		mayHavePaid := func(op history.Op) bool {
			return op.Outcome != history.Failed && !op.Repeated && op.Sum == p.State.Change
		}
		if !slices.ContainsFunc(calls[p.State.Order], mayHavePaid) {
			v.add("%s: no call explains the payment %+v", l.Source, p)
		}
	}
	for _, op := range ops {
		if p := paid[op.Value]; op.Outcome == history.OK && (uint64(p.Revision) != op.Revision || p.State.Change != op.Sum) {
			v.add("%s has the payment %+v for a commit of %d: %s", l.Source, p, op.Sum, describe(op))
		}
	}
}

// checkAnswers checks that every node has understood the calls.
func (v *Verdict) checkAnswers(ops []history.Op) {
	for _, op := range ops {
		switch {
		case op.Code == hawser.CodeInvalid || op.Code == hawser.CodeUnimplemented:
			v.add("a valid call was refused: %s", describe(op))
		case op.Once && op.Revision != 0 && op.Number == 0:
			v.add("a decision has no attempt: %s", describe(op))
		}
	}
}
