// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// These are the indexes of the operations in paidOrder.
const refusedCall, abortedCall, firstCall, repeatedCall, ownerSave = 0, 1, 2, 3, 4

// paidOrder returns a correct run, in which an order is refused during an outage, aborted, paid, and repeated.
func paidOrder() ([]history.Op, Ledger) {
	ops := []history.Op{
		refusedCall:  {Call: 1, Return: 2, Outcome: history.Failed, Code: hawser.CodeUnavailable},
		abortedCall:  {Call: 3, Return: 4, Outcome: history.Failed, Code: hawser.CodeTxnAborted, Number: 3, Revision: 4},
		firstCall:    {Call: 5, Return: 6, Outcome: history.OK, Number: 5, Revision: 6},
		repeatedCall: {Call: 7, Return: 8, Outcome: history.OK, Number: 5, Revision: 6, Repeated: true},
		ownerSave:    {Kind: history.Save, Outcome: history.OK, Agent: "b", Version: 3, Value: "note"},
	}
	for i := range ownerSave {
		ops[i].Kind, ops[i].Value, ops[i].Sum, ops[i].Once = history.Order, "o", 5, true
	}
	id, a, b := hawser.TxnID{ID: "o"}, hawser.AgentID{Name: "a"}, hawser.AgentID{Name: "b"}
	return ops, Ledger{
		HasStates: true,
		Postings: []Posting{
			{"a", 1, 1, "", Account{Balance: 10}},
			{"b", 1, 2, "", Account{Balance: 10}},
			{"a", 2, 6, "o", Account{Balance: 5, Order: "o", Change: -5}},
			{"b", 2, 6, "o", Account{Balance: 15, Order: "o", Change: 5}},
			{"b", 3, 7, "", Account{Balance: 15, Note: "note"}},
		},
		Log: []hawser.TxnInfo{
			{ID: id, Once: true, State: hawser.TxnAborted, Attempt: 3, Revision: 4, Participants: []hawser.TxnParticipant{{Agent: a}, {Agent: b}}},
			{ID: id, Once: true, State: hawser.TxnCommitted, Attempt: 5, Revision: 6, Participants: []hawser.TxnParticipant{
				{Agent: a, Vote: hawser.VoteYes, Version: 2}, {Agent: b, Vote: hawser.VoteYes, Version: 2},
			}},
		},
	}
}

// Claim: the checkers of the workload orders accept a correct run, and report each kind of violation.
func TestOrders(t *testing.T) {
	for want, spoil := range map[string]func([]history.Op, *Ledger){
		"":                           func([]history.Op, *Ledger) {},
		"does not follow from":       func(_ []history.Op, l *Ledger) { l.Postings[4].State.Balance = 10 },
		"the total changes by 5":     func(_ []history.Op, l *Ledger) { l.Postings[2].Revision-- },
		"lacks an acknowledged save": func(_ []history.Op, l *Ledger) { l.Postings = l.Postings[:4] },
		"paid twice":                 func(_ []history.Op, l *Ledger) { l.Postings[4].State = Account{Balance: 20, Order: "o", Change: 5} },
		"no call explains":           func(ops []history.Op, _ *Ledger) { ops[firstCall].Outcome = history.Failed },
		"for a commit of 6":          func(ops []history.Op, _ *Ledger) { ops[repeatedCall].Sum++ },
		"not marked as repeated":     func(ops []history.Op, _ *Ledger) { ops[repeatedCall].Repeated = false },
		"ignores the commit":         func(ops []history.Op, _ *Ledger) { ops[abortedCall].Call, ops[abortedCall].Return = 9, 10 },
		"made no new attempt":        func(ops []history.Op, _ *Ledger) { ops[refusedCall].Revision = 4 },
		"no call had another amount": func(ops []history.Op, _ *Ledger) { ops[refusedCall].Code = hawser.CodeRequestMismatch },
		"a valid call was refused":   func(ops []history.Op, _ *Ledger) { ops[refusedCall].Code = hawser.CodeInvalid },
		"has no attempt":             func(ops []history.Op, _ *Ledger) { ops[abortedCall].Number = 0 },
		"does not match the entry":   func(_ []history.Op, l *Ledger) { l.Postings[2].Txn = "" },
		"no entry for the version":   func(_ []history.Op, l *Ledger) { l.Log = l.Log[:1] },
		"lacks a decision":           func(_ []history.Op, l *Ledger) { l.Log = nil },
		"out of order":               func(_ []history.Op, l *Ledger) { slices.Reverse(l.Log) },
		"the logs differ":            func(_ []history.Op, l *Ledger) { l.Log[0].Reason = "other" },
	} {
		ops, spoiled := paidOrder()
		_, intact := paidOrder()
		spoil(ops, &spoiled)
		ledgers := []Ledger{intact, spoiled}
		got := Money(ops, ledgers).Problem() + Orders(ops, ledgers).Problem() + TxnLogs(ops, ledgers).Problem()
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
