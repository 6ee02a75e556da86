// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Ledger holds the versions of all accounts and the transaction log, as one node or archive has them.
type Ledger struct {
	Source   string
	Postings []Posting
	Log      []hawser.TxnInfo
	// HasStates is set if the postings include their states.
	HasStates bool
}

// Posting is one version of an account.
type Posting struct {
	Agent    string
	Number   uint64
	Revision hawser.Revision
	Txn      string
	State    Account
}

// Account is the state of an account. A payment sets Order and Change, and an owner's save sets Note.
type Account struct {
	Balance int
	Order   string `json:",omitempty"`
	Change  int    `json:",omitempty"`
	Note    string `json:",omitempty"`
}

// Until returns the ledger as of a revision, with its postings in the order of their revisions.
func (l Ledger) Until(at hawser.Revision) Ledger {
	l.Log = slices.DeleteFunc(slices.Clone(l.Log), func(t hawser.TxnInfo) bool { return t.Revision > at })
	l.Postings = slices.DeleteFunc(slices.Clone(l.Postings), func(p Posting) bool { return p.Revision > at })
	slices.SortStableFunc(l.Postings, func(a, b Posting) int { return cmp.Compare(a.Revision, b.Revision) })
	return l
}

// postingKey identifies a version of an account.
type postingKey struct {
	agent  string
	number uint64
}

func (l Ledger) byVersion() map[postingKey]Posting {
	postings := map[postingKey]Posting{}
	for _, p := range l.Postings {
		postings[postingKey{p.Agent, p.Number}] = p
	}
	return postings
}

func withStates(ledgers []Ledger) []Ledger {
	return slices.DeleteFunc(slices.Clone(ledgers), func(l Ledger) bool { return !l.HasStates })
}

// Money checks that no write erases another:
//   - Each balance is the previous balance plus the version's payment, if it has one.
//   - The payments at each revision add up to zero.
//   - Every acknowledged save of an owner is stored.
func Money(ops []history.Op, ledgers []Ledger) Verdict {
	v := Verdict{Name: "money adds up"}
	first := floorsOf(ops).version + 1
	for _, l := range withStates(ledgers) {
		postings := l.byVersion()
		sums := map[hawser.Revision]int{}
		for _, p := range l.Postings {
			sums[p.Revision] += p.State.Change
		}
		for _, p := range l.Postings {
			if p.Number == first {
				continue
			}
			v.Checked++
			if before := postings[postingKey{p.Agent, p.Number - 1}]; p.State.Balance != before.State.Balance+p.State.Change {
				v.add("%s: the balance of %+v does not follow from %+v", l.Source, p, before)
			}
			if sum := sums[p.Revision]; sum != 0 {
				v.add("%s: the total changes by %d with %+v", l.Source, sum, p)
			}
		}
		for _, op := range ops {
			if op.Kind == history.Save && op.Outcome == history.OK && postings[postingKey{op.Agent, op.Version}].State.Note != op.Value {
				v.add("%s lacks an acknowledged save: %s", l.Source, describe(op))
			}
		}
	}
	v.note(fmt.Sprintf("%d saves had a conflict", countOps(ops, func(op history.Op) bool { return op.Conflict })))
	return v
}

func countOps(ops []history.Op, matches func(history.Op) bool) (n int) {
	for _, op := range ops {
		if matches(op) {
			n++
		}
	}
	return n
}
