// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

// withoutImportAborts checks that a restore of m has logged an abort for exactly the undecided
// transactions. It returns the restored work items without the traces of those entries.
func withoutImportAborts(t *testing.T, m *fsm.Machine, original, restored []snapshot.Item) []snapshot.Item {
	t.Helper()
	undecided, hasAbort, logs := map[hawser.TxnID]bool{}, map[string]bool{}, map[string]*snapshot.TxnLog{}
	for _, encoded := range exportedWork(t, m, "", "") {
		if txn, ok := parsedItem(t, encoded).(*snapshot.Transaction); ok && !txn.State.Decided() && m.Info().Level >= table.Level7 {
			undecided[txn.ID], hasAbort[txn.ID.Namespace] = true, true
		}
	}
	for _, item := range original {
		if log, ok := item.(*snapshot.TxnLog); ok {
			logs[log.Namespace] = log
		}
	}
	restored = slices.DeleteFunc(restored, func(item snapshot.Item) bool {
		switch item := item.(type) {
		case *snapshot.TxnLog:
			old := logs[item.Namespace]
			if hasAbort[item.Namespace] && old != nil && old.Since == 0 {
				item.Since = 0
			}
			return hasAbort[item.Namespace] && old == nil
		case *snapshot.Decision:
			if undecided[item.ID] && item.State == hawser.TxnAborted && item.DecidedAt > uint64(m.Info().Revision) {
				delete(undecided, item.ID)
				return true
			}
		}
		return false
	})
	if len(undecided) > 0 {
		t.Fatalf("the restored log lacks the aborts of %v", undecided)
	}
	return restored
}

// Claim: under repeats, rollbacks, expiry and a size limit, an archive with its increments equals a full
// archive. A machine that is restored from it has the same log, and answers repeats as the model of
// TestTxnLog_Model requires.
func TestArchive_TxnLogModel(t *testing.T) {
	testutil.SkipUnderRace(t)
	l := newLedgers(t, 1)
	l.must(&fsm.RaiseLevel{Level: fsm.MaxLevel})
	l.must(&txnlog.Configure{Namespace: "default-2", MaxBytes: 5})
	for _, name := range []string{"a", "b", "c"} {
		l.must(newSave(agentID(name), "new", name))
		l.states[name] = []string{"new"}
	}
	backups := &chain{t: t, rng: l.rng}
	for step := range 400 {
		if step%100 == 0 {
			l.must(&txnlog.Configure{Namespace: "default", Keep: int64(ledgerKeep), MaxBytes: []uint64{1 << 20, 5000}[step/100%2]})
		}
		if l.rng.IntN(5) == 0 {
			l.rollBack()
		} else {
			l.transact()
		}
		l.advance()
		l.check()
		if step%16 == 0 {
			backups.backUp(l.m)
			checkOffline(t, l.m, fullBackup(t, l.m))
		}
		if step%90 == 89 {
			l.restore()
		}
	}
}

// restore continues on a machine that is restored from an archive.
func (l *ledgers) restore() {
	describe := func() []any {
		v := l.view()
		defer v.Close()
		return []any{must(v.Txns().Log("default")).Status(l.now.UnixNano()), loggedTxns(l.t, v, ""), archived(l.t, l.m, "", "")}
	}
	checkArchive(l.t, l.m)
	before, restored := describe(), restore(l.t, l.m)
	l.m, l.index = restored.m, restored.index
	if after := describe(); !reflect.DeepEqual(before, after) {
		l.t.Fatalf("the log or the versions differ: restored %+v, want %+v", after[:2], before[:2])
	}
	l.must(&history.ResumeRetention{})
}

func onceOf(id string, until int64, agent string) *twophase.BeginTxn {
	b := newTxn(id, until, agent)
	b.Once = true
	return b
}

// withLog returns a machine whose log keeps decisions for a minute. The commits "paid" and "undone" are
// only in the log, and the transaction "open" is undecided.
func withLog(t *testing.T) *machine {
	t.Helper()
	m := newLogMachine(t, fsm.MaxLevel)
	paid, undone := newVote("paid", "a", "next", 1), newVote("undone", "b", "next", 1)
	paid.Quiet, undone.Quiet = true, true
	m.at(1, &txnlog.Configure{Namespace: "default", Keep: int64(time.Minute)}, onceOf("paid", 2, "a"), paid, onceOf("undone", 2, "b"), undone)
	m.at(3, sweepOf("paid"), sweepOf("undone"), &history.Rollback{Agent: agentID("b"), Number: 1, Request: history.Request{Nonce: nonce("back"), Seen: 2}})
	m.at(4, onceOf("open", 50, "a"))
	return m
}

// Claim: after a full restore, a repeat gets the first commit or txn_undone, also past the log's time
// while retention is paused. The restore's abort is in the log, and its id can soon be tried again.
func TestArchive_TxnLogAfterRestore(t *testing.T) {
	m := withLog(t)
	first := must(m.view().Txns().Lookup(txnID("paid")))
	checkArchive(t, m.m)
	restored := restore(t, m.m)
	m.m, m.index = restored.m, restored.index
	trim := &txnlog.Trim{Namespace: "default"}
	m.at(100, trim, sweepOf("open"))

	if got := m.at(100, onceOf("paid", 110, "a"))[0].Txn; !got.Repeated || got.Revision != first.Revision {
		t.Errorf("a repeat got %+v, want %+v", got, first)
	}
	if err := m.try(100, onceOf("undone", 110, "b")); hawser.CodeOf(err) != hawser.CodeTxnUndone {
		t.Errorf("a repeat of an undone commit: %v", err)
	}
	if head := must(m.view().Txns().Work(agentID("a"))).Head; head.Txn != "paid" {
		t.Errorf("the version lacks its transaction: %+v", head)
	}
	if got := must(m.view().Txns().Lookup(txnID("open"))); got.State != hawser.TxnAborted || !strings.Contains(got.Reason, "restored") {
		t.Errorf("the undecided transaction: %+v", got)
	}
	if got := m.at(100, onceOf("open", 110, "a"))[0].Txn; got.State != hawser.TxnPending {
		t.Errorf("the next attempt: %+v", got)
	}
	m.at(101, &history.ResumeRetention{}, trim)
	if left := loggedTxns(t, m.view(), ""); len(left) > 0 {
		t.Errorf("after the pause: %+v", left)
	}
	fsm.CheckStore(t, m.m)
}

// Claim: below level 7, backups have the formats of release 0.5.0. The upgrade ends their chain, and the
// next archive names the transactions of earlier versions.
func TestArchive_TxnLogUpgrade(t *testing.T) {
	m := newLogMachine(t, table.Level6)
	start := fullBackup(t, m.m).Header().Position
	m.at(1, newTxn("t", 3, "a"), newVote("t", "a", "next", 1))
	describe := func(a *snapshot.Archive, increment []byte) string {
		head := must(must(a.History(must(a.Agent(agentID("a"))))).Version(0))
		return fmt.Sprintf("formats %d and %d, txn %q", a.Header().Format(), increment[9], head.Txn)
	}
	old := fullBackup(t, m.m)
	if got := describe(old, incrementSince(t, m.m, start)); got != `formats 2 and 101, txn ""` {
		t.Errorf("at level 6: %s", got)
	}
	m.at(2, &fsm.RaiseLevel{Level: table.Level7})
	next := fullBackup(t, m.m)
	if got := describe(next, incrementSince(t, m.m, next.Header().Position)); got != `formats 5 and 102, txn "t"` {
		t.Errorf("at level 7: %s", got)
	}
	if at := old.Header().Position; incrementSince(t, m.m, at) != nil || next.Header().Position.Offset <= at.Offset {
		t.Errorf("the upgrade must advance the position from %+v, and end the chain", at)
	}
}

// Claim: an import refuses each item of the log below level 7, and an entry or a rollback that comes twice.
func TestArchive_TxnLogRefusals(t *testing.T) {
	for _, encoded := range exportedWork(t, withLog(t).m, "default", "") {
		attempts := map[uint32][][]byte{table.Level6: {encoded}, table.Level7: {encoded, encoded}}
		item := parsedItem(t, encoded)
		if _, isHeader := item.(*snapshot.TxnLog); isHeader {
			attempts[table.Level7] = [][]byte{snapshot.AppendItem(nil, &snapshot.TxnLog{Namespace: "default", Keep: 1, MaxBytes: 1})}
		}
		for level, items := range attempts {
			i := newImporter(t, 1e18)
			i.start()
			i.must(&fsm.RaiseLevel{Level: level})
			if res := i.apply(&fsm.ImportWork{Archive: i.name, Items: items})[0]; !errors.Is(res.Err, hawser.ErrCorrupt) {
				t.Errorf("%T at level %d: %v", item, level, res.Err)
			}
		}
	}
}
