// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Claim: Votes accepts withdrawn votes and lost attempts, and finds a violation of each of its rules.
func TestVotes(t *testing.T) {
	vote := func(agent, base string, attempt uint64, at time.Duration) history.Op {
		return history.Op{Kind: history.Vote, Agent: agent, Value: "t", Base: base, Key: "next", Attempt: attempt, Call: at, Outcome: history.OK}
	}
	no := func(base string) history.Op {
		return history.Op{Kind: history.Vote, Agent: "a", Value: "u", Base: base, Outcome: history.Failed}
	}
	lookup := func(state string, attempt uint64, at time.Duration) history.Op {
		return history.Op{Kind: history.Lookup, Value: "t", Reason: state, Attempt: attempt, Call: at, Return: at + 1, Outcome: history.OK}
	}
	a, b := vote("a", "first", 2, 10), vote("b", "first", 2, 20)
	refusal := history.Op{Kind: history.Transfer, Value: "u", Key: NoFunds, To: "a"}
	pending, committed, aborted := hawser.TxnPending.String(), hawser.TxnCommitted.String(), hawser.TxnAborted.String()
	for name, each := range map[string]struct {
		ops   []history.Op
		epoch uint64
		want  string
	}{
		"a withdrawn vote":        {ops: []history.Op{vote("a", "ahead", 2, 5), a, b, lookup(committed, 2, 30)}, epoch: 2},
		"a lost attempt":          {ops: []history.Op{vote("a", "first", 2, 10), lookup("", 0, 5), vote("b", "other", 1, 1), b}},
		"a no on a commit":        {ops: []history.Op{a, b, no("ahead"), no("next"), refusal}},
		"a yes on a void state":   {ops: []history.Op{vote("a", "ahead", 2, 10), b}, want: "not prepared from the previous version"},
		"a former owner's yes":    {ops: []history.Op{a, b}, epoch: 1, want: "follows a version with the epoch 2"},
		"two attempts":            {ops: []history.Op{a, vote("b", "first", 3, 20)}, want: "the attempts 2 and 3"},
		"a no on a void state":    {ops: []history.Op{a, b, no("ahead"), refusal}, want: "voted no only on states"},
		"a commit that is hidden": {ops: []history.Op{a, lookup("", 0, 15), b}, want: "an attempt that was prepared"},
		"a lost record":           {ops: []history.Op{lookup(pending, 1, 1), lookup("", 0, 5), a, b}, want: "of an earlier lookup"},
		"a commit after an abort": {ops: []history.Op{a, b, lookup(aborted, 2, 30)}, want: "contradict the decision"},
		"a commit without trace":  {ops: []history.Op{lookup(committed, 1, 1), a, b}, want: "contradict the decision"},
	} {
		chain := Chain{{Value: "first", Epoch: 2}, {Value: "next", Txn: "t", Epoch: each.epoch}}
		got := Votes(each.ops, Final{"n1": {"a": chain, "b": chain}}).Problem()
		if (got == "") != (each.want == "") || !strings.Contains(got, each.want) {
			t.Errorf("%s: got %q, want %q", name, got, each.want)
		}
	}
}
