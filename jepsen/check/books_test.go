// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Claim: Books accepts repeated and late requests, and finds each way in which a ledger can be wrong.
func TestBooks(t *testing.T) {
	request := func(kind history.Kind, key, account string, epoch uint64, change int) history.Op {
		return history.Op{Kind: kind, Value: "t", Key: key, To: account, Epoch: epoch, Sum: change}
	}
	holdA, holdB := request(history.Hold, "a", "a", 2, -3), request(history.Hold, "b", "b", 2, 3)
	bookA, bookB := request(history.Book, "a", "", 0, 0), request(history.Book, "b", "", 0, 0)
	freeA, freeB := request(history.Free, "a", "a", 0, 0), request(history.Free, "b", "b", 2, 0)
	lateFreeB := request(history.Free, "b", "b", 1, 0)
	sharedHoldB, sharedFreeB := request(history.Hold, "a", "b", 2, 3), request(history.Free, "a", "b", 2, 0)
	voteA := history.Op{Kind: history.Vote, Value: "t", Agent: "a", Sum: -3, InMemory: true}
	balance := func(sum int) history.Op { return history.Op{Kind: history.Balance, Agent: "a", Sum: sum} }
	commit := history.Op{Kind: history.Transfer, Value: "t", Agents: []string{"a", "b"}, Outcome: history.OK}
	abort := func(cause string, refused bool) history.Op {
		op := commit
		op.Outcome, op.Reason, op.Key, op.Refused, op.Values = history.Failed, "aborted", cause, refused, []string{"a"}
		return op
	}
	for name, each := range map[string]struct {
		ops  []history.Op
		want string
	}{
		"a commit with repeats":      {[]history.Op{commit, holdA, holdB, holdB, bookA, holdA, bookA, bookB, balance(7)}, ""},
		"a Rollback before the vote": {[]history.Op{commit, holdA, holdB, freeB, holdB, bookA, bookB}, ""},
		"a former owner's Rollback":  {[]history.Op{commit, holdA, holdB, lateFreeB, bookA, bookB}, ""},
		"a refusal":                  {[]history.Op{abort(NoFunds, true), holdA, freeA, holdA, balance(10)}, ""},
		"a key without the agent":    {[]history.Op{commit, holdA, sharedHoldB, sharedFreeB, sharedHoldB, bookA}, "accounts [b], expected [a b]"},
		"a missing Commit":           {[]history.Op{commit, holdA, holdB, bookA}, "accounts [a], expected [a b]"},
		"a Commit after an abort":    {[]history.Op{abort("busy", false), holdA, bookA}, "accounts [a], expected []"},
		"a missing Rollback":         {[]history.Op{abort("busy", false), holdA}, "still has the hold of a"},
		"a wrong balance":            {[]history.Op{commit, holdA, holdB, bookA, bookB, balance(10)}, "the ledger has 7"},
		"two votes in memory":        {[]history.Op{commit, voteA, voteA, holdB, bookB, balance(7)}, ""},
		"a withdrawn vote":           {[]history.Op{abort("busy", false), voteA, balance(10)}, ""},
		"a vote that counted twice":  {[]history.Op{commit, voteA, voteA, holdB, bookB, balance(4)}, "the ledger has 7"},
		"no Commit beside memory":    {[]history.Op{commit, voteA, holdB}, "accounts [], expected [b]"},
		"a busy account as refusal":  {[]history.Op{abort("busy", true)}, "for a refusal"},
	} {
		final := Final{"n1": {}}
		if slices.ContainsFunc(each.ops, func(op history.Op) bool { return op.Outcome == history.OK }) {
			final["n1"]["a"] = Chain{{Txn: "t"}}
		}
		got := Books(each.ops, final, 10).Problem()
		if (got == "") != (each.want == "") || !strings.Contains(got, each.want) {
			t.Errorf("%s: got %q, want %q", name, got, each.want)
		}
	}
}

// Claim: Bank accepts an account without the version of a transfer only if a client has deleted the account.
func TestBank_DeletedAccount(t *testing.T) {
	transfer := history.Op{Kind: history.Transfer, Value: "t", Agents: []string{"a", "b"}, Outcome: history.OK}
	final := Final{"n1": {"a": Chain{{Txn: "t", Revision: 1}}}}
	for outcome, want := range map[history.Outcome]bool{history.OK: true, history.Unknown: true, history.Failed: false} {
		v := Bank([]history.Op{transfer, {Kind: history.Delete, Agent: "b", Outcome: outcome}}, final, 0)
		if v.Good() != want {
			t.Errorf("after a delete with the outcome %q: got %+v, want good = %t", outcome, v, want)
		}
	}
}
