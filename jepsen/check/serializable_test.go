// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// transferred returns a transfer between a and b that lasts from call to end, in seconds.
func transferred(id string, outcome history.Outcome, call, end int) history.Op {
	return history.Op{
		Kind: history.Transfer, Value: id, Agents: []string{"a", "b"}, Outcome: outcome, Call: time.Duration(call) * time.Second, Return: time.Duration(end) * time.Second,
	}
}

// totalled returns an operation that reads the accounts "a" and "b" at the given version numbers.
func totalled(a, b uint64, call, end int) history.Op {
	return history.Op{
		Kind: history.Total, Agents: []string{"a", "b"}, Numbers: []uint64{a, b}, Outcome: history.OK, Call: time.Duration(call) * time.Second, Return: time.Duration(end) * time.Second,
	}
}

// voted returns the vote of an agent's owner that had read the given version.
func voted(id, agent string, read uint64) history.Op {
	return history.Op{Kind: history.Vote, Agent: agent, Value: id, Number: read, Key: id, Outcome: history.OK}
}

// account returns a chain with an initial version and one version per transaction.
func account(txns ...string) Chain {
	c := Chain{{Value: "first"}}
	for _, id := range txns {
		c = append(c, Version{Txn: id, Value: "content with the hash " + id})
	}
	return c
}

// Claim: a history passes exactly if it is strictly serializable.
func TestSerializable(t *testing.T) {
	s, u := transferred("s", history.OK, 1, 2), transferred("u", history.OK, 3, 4)
	inOrder := []history.Op{voted("s", "a", 1), voted("s", "b", 1), voted("u", "a", 2), voted("u", "b", 2)}
	both := map[string]Chain{"a": account("s", "u"), "b": account("s", "u")}
	crossed := map[string]Chain{"a": account("s", "u"), "b": account("u", "s")}
	crossing := []history.Op{voted("s", "a", 1), voted("s", "b", 2), voted("u", "a", 2), voted("u", "b", 1)}
	for name, tt := range map[string]struct {
		chains map[string]Chain
		votes  []history.Op
		ops    []history.Op
		want   string
	}{
		"one after the other":           {both, inOrder, []history.Op{s, u}, ""},
		"read before, between, after":   {both, inOrder, []history.Op{totalled(1, 1, 0, 1), s, totalled(2, 2, 2, 3), u, totalled(3, 3, 5, 6)}, ""},
		"read while it is committed":    {both, inOrder, []history.Op{s, totalled(1, 1, 1, 5), totalled(2, 2, 1, 2), u}, ""},
		"unknown, long ago":             {both, inOrder, []history.Op{transferred("s", history.Unknown, 1, 2), totalled(1, 1, 3, 4), transferred("u", history.OK, 5, 6)}, ""},
		"half of a transfer is read":    {both, inOrder, []history.Op{s, totalled(2, 1, 1, 2), u}, "is read in a by"},
		"an old state is read":          {both, inOrder, []history.Op{s, totalled(1, 1, 3, 4), u}, "finished before"},
		"a state is read of later":      {both, inOrder, []history.Op{totalled(2, 2, 0, 0), s, u}, "finished before"},
		"two reads, the second older":   {both, inOrder, []history.Op{transferred("s", history.Unknown, 0, 0), totalled(2, 2, 1, 2), totalled(1, 1, 3, 4), u}, "finished before"},
		"the later one is first":        {both, inOrder, []history.Op{transferred("s", history.OK, 3, 4), transferred("u", history.OK, 1, 2)}, "finished before"},
		"one order in a, another in b":  {crossed, crossing, []history.Op{transferred("s", history.OK, 1, 9), transferred("u", history.OK, 1, 9)}, "is overwritten in"},
		"a lost update":                 {both, append([]history.Op{voted("u", "a", 1)}, inOrder[:2]...), []history.Op{transferred("s", history.OK, 1, 9), transferred("u", history.OK, 1, 9), voted("u", "b", 2)}, "did not yet see in a"},
		"nobody has staged it":          {both, inOrder[1:], []history.Op{s, u}, "no transaction staged version 2 of a"},
		"read in two orders by readers": {map[string]Chain{"a": account("s"), "b": account("u")}, []history.Op{voted("s", "a", 1), voted("u", "b", 1)}, []history.Op{transferred("s", history.OK, 1, 9), transferred("u", history.OK, 1, 9), totalled(2, 1, 1, 9), totalled(1, 2, 1, 9)}, "did not yet see in"},
	} {
		v := Serializable(slices.Concat(tt.votes, tt.ops), Final{"n1": tt.chains})
		if text := strings.Join(v.Violations, "\n"); (text == "") != (tt.want == "") || !strings.Contains(text, tt.want) || v.Checked == 0 {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

// Claim: all calls for a transfer receive the same decision, and the transfer happens once.
func TestBank_AskedForAgain(t *testing.T) {
	op := func(outcome history.Outcome, reason string, numbers ...uint64) history.Op {
		return history.Op{Kind: history.Transfer, Value: "t", Agents: []string{"a", "b"}, Outcome: outcome, Reason: reason, Numbers: numbers}
	}
	other := op(history.Failed, "")
	other.Code = hawser.CodeRequestMismatch
	made := func(n int) Chain {
		var c Chain
		for range n {
			c = append(c, Version{Revision: 5, Txn: "t"})
		}
		return c
	}
	once, none := map[string]Chain{"a": made(1), "b": made(1)}, map[string]Chain{}
	for name, tt := range map[string]struct {
		chains map[string]Chain
		calls  []history.Op
		want   string
	}{
		"unknown, then committed":     {once, []history.Op{op(history.Unknown, ""), op(history.OK, "", 1, 1)}, ""},
		"unknown, then aborted":       {none, []history.Op{op(history.Unknown, ""), op(history.Failed, "aborted")}, ""},
		"not begun, then committed":   {once, []history.Op{op(history.Failed, ""), op(history.OK, "", 1, 1)}, ""},
		"not begun, then unknown":     {once, []history.Op{op(history.Failed, ""), op(history.Unknown, "")}, ""},
		"committed twice":             {once, []history.Op{op(history.OK, "", 1, 1), op(history.OK, "", 1, 1)}, ""},
		"committed, then not found":   {once, []history.Op{op(history.OK, "", 1, 1), op(history.Failed, "")}, ""},
		"done twice":                  {map[string]Chain{"a": made(2), "b": made(2)}, []history.Op{op(history.Unknown, ""), op(history.OK, "", 1, 1)}, "for a transfer between"},
		"committed, then aborted":     {once, []history.Op{op(history.OK, "", 1, 1), op(history.Failed, "aborted")}, "conflicts with the decision"},
		"committed to other versions": {once, []history.Op{op(history.OK, "", 1, 1), op(history.OK, "", 2, 2)}, "conflicts with the decision"},
		"never begun, and done":       {once, []history.Op{op(history.Failed, ""), op(history.Failed, "")}, "from an aborted transfer"},
		"taken for another one":       {once, []history.Op{op(history.OK, "", 1, 1), other}, "for another transaction"},
	} {
		v := Bank(tt.calls, Final{"n1": tt.chains}, 7)
		if text := strings.Join(v.Violations, "\n"); (text == "") != (tt.want == "") || !strings.Contains(text, tt.want) {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
