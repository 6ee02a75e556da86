// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/fsm/txnlog"
)

func newLogMachine(t *testing.T, level uint32) *machine {
	t.Helper()
	m := newMachine(t)
	m.at(1, &fsm.RaiseLevel{Level: level}, newSave(agentID("a"), "a", "a"), newSave(agentID("b"), "b", "b"))
	return m
}

func newOnce(until int64, agents ...string) *twophase.BeginTxn {
	b := newTxn("t", until, agents...)
	b.Once = true
	return b
}

func sweepOf(id string) *twophase.SweepTxns {
	return &twophase.SweepTxns{IDs: []hawser.TxnID{txnID(id)}}
}

// Claim: delayed copies of the commands of an aborted attempt neither begin nor affect another attempt.
func TestTxnLog_DelayedCommands(t *testing.T) {
	m := newLogMachine(t, fsm.MaxLevel)
	first, joiner := newOnce(10, "a", "b"), newOnce(50, "b", "a")
	attempt := m.at(1, first)[0].Txn.Attempt
	if got := m.at(2, joiner)[0].Txn; got.Attempt != attempt {
		t.Fatalf("a second request began %+v", got)
	}
	m.at(20, sweepOf("t"), sweepOf("t"))
	for _, res := range m.at(21, first, joiner) {
		if res.Txn.State != hawser.TxnAborted {
			t.Errorf("a copy of a request got %+v, want the abort", res.Txn)
		}
	}
	if err := m.try(22, newOnce(40, "a", "b")); hawser.ReasonOf(err) != hawser.ReasonTxnIDInUse {
		t.Errorf("a request that may have seen the abort: %v", err)
	}
	if got := m.at(22, newOnce(60, "a", "b"))[0].Txn; got.State != hawser.TxnPending {
		t.Fatalf("a new request got %+v", got)
	}
	for _, late := range []fsm.Command{
		&twophase.VoteTxn{ID: txnID("t"), Agent: agentID("a"), Yes: true, Attempt: attempt},
		&twophase.DecideTxn{ID: txnID("t"), Reason: "late", Attempt: attempt},
		&twophase.AcknowledgeTxn{ID: txnID("t"), Agent: agentID("a"), Attempt: attempt},
		&twophase.ReportFailure{ID: txnID("t"), Agent: agentID("a"), Reason: "late", Attempt: attempt},
	} {
		if err := m.try(23, late); !errors.Is(err, hawser.ErrNotFound) {
			t.Errorf("%T: %v", late, err)
		}
	}
}

// Claim: a timeout names the last error of each participant that has not voted.
func TestTxnLog_Failures(t *testing.T) {
	m := newLogMachine(t, fsm.MaxLevel)
	fail := func(agent, reason string) fsm.Command {
		return &twophase.ReportFailure{ID: txnID("t"), Agent: agentID(agent), Reason: reason}
	}
	m.at(1, newTxn("t", 10, "a", "b"), fail("a", "old"), fail("b", "old"), fail("b", "disk full"), newVote("t", "a", "next", 1), fail("a", "late"))
	m.at(10, fail("b", "late"))
	got := loggedTxns(t, m.view(), "")[0]
	if text := (&hawser.TxnAbortedError{Txn: got}).Error(); got.Participants[0].Reason != "" || !strings.HasSuffix(text, `"b" failed to prepare: disk full`) {
		t.Errorf("%+v: %s", got, text)
	}
}

// Claim: a commit that began before the upgrade is found for the log's time, wherever the upgrade fell
// in its life. Until then a request with Once does not commit its id again.
func TestTxnLog_Upgrade(t *testing.T) {
	const week = 7 * 24 * 3600
	for upgradeAfter := range 4 {
		m := newLogMachine(t, table.Level6)
		for i, c := range []fsm.Command{
			newTxn("t", 3, "a"), newVote("t", "a", "next", 1), &twophase.AcknowledgeTxn{ID: txnID("t"), Agent: agentID("a"), Committed: true}, sweepOf("t"),
		} {
			if m.at(int64(1+i), c); i == upgradeAfter {
				m.at(int64(1+i), &fsm.RaiseLevel{Level: table.Level7})
			}
		}
		m.at(week+1, &txnlog.Trim{Namespace: "default"})
		fsm.CheckStore(t, m.m)
		if got, err := m.view().Txns().Lookup(txnID("t")); err != nil || got.Participants[0].Version != 2 {
			t.Errorf("upgrade after step %d: %+v, %v", upgradeAfter, got, err)
		}
		if err := m.try(week+1, newOnce(week+10, "a")); !errors.Is(err, hawser.ErrRequestMismatch) {
			t.Errorf("upgrade after step %d: %v", upgradeAfter, err)
		}
		m.at(week+2, &txnlog.Trim{Namespace: "default"})
		if _, err := m.view().Txns().Lookup(txnID("t")); !errors.Is(err, hawser.ErrNotFound) || !strings.Contains(err.Error(), "7 days") {
			t.Errorf("upgrade after step %d, a week later: %v", upgradeAfter, err)
		}
	}
}

// Claim: after an aborted attempt under a permit, a participant with prepared work does not find the
// undone commit, which would make it commit that work.
func TestTxnUndo_AbortHidesThePastCommit(t *testing.T) {
	m := newLogMachine(t, table.Level8)
	first := undoCommit{TxnInfo: *m.at(1, onceOf("t", 2, "a"), newVote("t", "a", "next", 1))[1].Txn}
	m.at(3, &twophase.AcknowledgeTxn{ID: first.ID, Agent: agentID("a"), Committed: true}, sweepOf("t"),
		&history.Rollback{Agent: agentID("a"), Number: 1, Request: history.Request{Nonce: nonce("back"), Seen: 2}},
		&twophase.PermitCommit{CommitChange: first.change()})
	if _, err := m.view().Txns().Past(first.ID); err != nil {
		t.Errorf("before the next attempt: %v", err)
	}
	m.at(4, onceOf("t", 5, "a"))
	m.at(20, sweepOf("t"), sweepOf("t"))
	if got, err := m.view().Txns().Past(first.ID); hawser.CodeOf(err) != hawser.CodeNotFound {
		t.Errorf("after its abort: %+v, %v; want not found", got, err)
	}
	checkArchive(t, m.m)
}

// Claim: a commit that began before the log existed can be acknowledged, and archives keep that.
func TestTxnUndo_BegunBelowLevel7(t *testing.T) {
	m := newLogMachine(t, table.Level6)
	m.at(1, newTxn("t", 9, "a", "b"), newVote("t", "a", "next", 1))
	m.at(2, &fsm.RaiseLevel{Level: table.Level8})
	commit := undoCommit{TxnInfo: *m.at(3, newVote("t", "b", "next", 1))[0].Txn}
	m.at(4, &history.Rollback{Agent: agentID("a"), Number: 1, Request: history.Request{Nonce: nonce("back"), Seen: 2}},
		&twophase.AcknowledgeUndo{CommitChange: commit.change()})
	m.m = restore(t, m.m).m
	if got := must(m.view().Txns().Lookup(commit.ID)); !got.UndoAcknowledged {
		t.Errorf("the restored commit is not acknowledged: %+v", got)
	}
}
