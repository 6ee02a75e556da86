// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"fmt"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// TxnLogs checks the transaction log of every node and archive:
//   - A commit names one version of each participant, which has its ID and revision. An abort names none.
//   - Every version from a transaction has an entry, and so has every decision that a client received.
//   - All logs have the same entries, in the order of their revisions.
//
// A transaction that began below feature level 7 has no attempt. It needs an entry only if it was decided
// after a transaction with an attempt began.
func TxnLogs(ops []history.Op, ledgers []Ledger) Verdict {
	v := Verdict{Name: "transaction logs match the versions"}
	if len(ledgers) == 0 {
		return v
	}
	ops = ordersIn(ops)
	want := summarizeLog(ledgers[0])
	for _, l := range ledgers {
		v.checkEntries(l)
		v.checkDecisions(l, ops)
		got := summarizeLog(l)
		equal := 0
		for equal < min(len(got), len(want)) && got[equal] == want[equal] {
			equal++
		}
		if equal < max(len(got), len(want)) {
			v.add("the logs differ after %d entries: %s has %.400s, and %s has %.400s",
				equal, l.Source, fmt.Sprint(got[equal:]), ledgers[0].Source, fmt.Sprint(want[equal:]))
		}
	}
	v.note(fmt.Sprintf("%d logs with %d entries each", len(ledgers), len(want)))
	return v
}

// checkEntries compares a log with the versions of the same source.
func (v *Verdict) checkEntries(l Ledger) {
	unlogged := l.byVersion()
	since := ^hawser.Revision(0) // a revision at which the log existed
	for i, t := range l.Log {
		if i > 0 && t.Revision < l.Log[i-1].Revision {
			v.add("%s: an entry is out of order: %s", l.Source, summarizeEntry(t))
		}
		if t.Attempt != 0 {
			since = min(since, hawser.Revision(t.Attempt), t.Revision) // from level 11 on, an attempt is no revision
		}
		for _, part := range t.Participants {
			if t.State == hawser.TxnAborted && part.Version == 0 {
				continue
			}
			key := postingKey{part.Agent.Name, part.Version}
			if p := unlogged[key]; t.State != hawser.TxnCommitted || part.Vote != hawser.VoteYes || p.Txn != t.ID.ID || p.Revision != t.Revision {
				v.add("%s: the version %+v does not match the entry %s", l.Source, p, summarizeEntry(t))
			}
			delete(unlogged, key)
		}
	}
	for _, p := range l.Postings {
		if p.Txn == "" && p.State.Order == "" {
			continue
		}
		v.Checked++
		if _, ok := unlogged[postingKey{p.Agent, p.Number}]; ok && p.Revision >= since {
			v.add("%s has no entry for the version %+v", l.Source, p)
		}
	}
}

// checkDecisions compares a log with the decisions that clients received.
func (v *Verdict) checkDecisions(l Ledger, ops []history.Op) {
	type key struct {
		id      string
		attempt uint64
	}
	attempts := map[key]hawser.TxnInfo{}
	for _, t := range l.Log {
		attempts[key{t.ID.ID, t.Attempt}] = t
	}
	for _, op := range ops {
		if op.Number == 0 {
			continue
		}
		t := attempts[key{op.Value, op.Number}]
		hasOutcome := (t.State == hawser.TxnCommitted) == (op.Outcome == history.OK)
		if t.ID.ID != op.Value || uint64(t.Revision) != op.Revision || t.Once != op.Once || !hasOutcome {
			v.add("%s lacks a decision: %s", l.Source, describe(op))
		}
	}
}

// summarizeLog describes the entries with an attempt. The others may be added at any later time.
func summarizeLog(l Ledger) (entries []string) {
	for _, t := range l.Log {
		if t.Attempt != 0 {
			entries = append(entries, summarizeEntry(t))
		}
	}
	return entries
}

// summarizeEntry describes the parts of an entry that acknowledgements do not change.
func summarizeEntry(t hawser.TxnInfo) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s (attempt %d, once %t) %s %q at revision %d, times %d %d %d",
		t.ID.ID, t.Attempt, t.Once, t.State, t.Reason, t.Revision, t.BegunAt.UnixNano(), t.DecidedAt.UnixNano(), t.DeadlineAt.UnixNano())
	for _, p := range t.Participants {
		fmt.Fprintf(&text, ", %s@%d voted %s %q", p.Agent.Name, p.Version, p.Vote, p.Reason)
	}
	return text.String()
}
