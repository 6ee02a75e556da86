// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

// exportedWork returns the encoded archive items that a machine exports for its messages, sessions,
// effects, transactions and cuts.
func exportedWork(t *testing.T, m *fsm.Machine, namespace, prefix string) (items [][]byte) {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	if err := v.ExportWork(t.Context(), namespace, prefix, func(item snapshot.Item) error {
		items = append(items, snapshot.AppendItem(nil, item))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return items
}

// busy returns a machine with every kind of work item: messages sent in a session and by a save,
// effects in each state with a fork that inherits them, a cut, and both decided and undecided
// transactions.
func busy(t *testing.T) *fsm.Machine {
	t.Helper()
	i := newImporter(t, 1e18)
	i.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{8}, Generation: 77})
	i.must(&fsm.RaiseLevel{Level: table.Level2})
	for _, name := range []string{"a", "b", "c"} {
		i.must(newSave(agentID(name), "one", name))
	}
	session := hawser.SessionID{1}
	i.must(&inbox.OpenSession{Namespace: "default", Session: session, Deadline: i.stamp + 1e9, Instance: "pod"})
	for n := range uint64(3) {
		i.must(&inbox.SendMessage{Agent: agentID("a"), ID: hawser.MessageID{Session: session, Sequence: n + 1}, Payload: []byte("go on"), Labels: map[string]string{"k": "v"}})
	}
	i.must(&cut.MakeCut{Name: agentID("cut"), Agents: []string{"a", "b"}})
	save := newSave(agentID("a"), "two", "a2")
	save.Request.Seen, save.Consume, save.Emit = 1, []uint64{2}, []inbox.Emission{{Agent: agentID("c"), Payload: []byte("done")}}
	i.must(save)
	for _, id := range []string{"done", "failed", "retried", "open"} {
		i.must(&effect.BeginEffect{Agent: agentID("a"), ID: id, Nonce: nonce(id), Policy: hawser.OnUnknownAsk})
	}
	i.must(&effect.FinishEffect{Agent: agentID("a"), End: effectEnd("done", "result", false)})
	i.must(&effect.FinishEffect{Agent: agentID("a"), End: effectEnd("failed", "why", true)})
	i.must(&effect.ResolveEffect{Agent: agentID("a"), ID: "retried", State: hawser.EffectRetry})
	i.must(&history.Fork{Agent: agentID("fork"), Source: agentID("a"), Number: 2, Request: history.Request{Nonce: nonce("fork")}})
	i.must(&effect.BeginEffect{Agent: agentID("fork"), ID: "own", Nonce: nonce("own"), Policy: hawser.OnUnknownAsk})
	i.must(&cut.RollbackCut{Cut: agentID("cut"), Revision: uint64(cutRevision(t, i.m)), Request: history.Request{Nonce: nonce("back")}})
	vote := func(txn, agent string) {
		t.Helper()
		state := newSave(agentID(agent), txn, txn)
		one := uint64(1)
		state.Expect = &one
		i.must(&twophase.VoteTxn{ID: hawser.TxnID{Namespace: "default", ID: txn}, Agent: agentID(agent), Yes: true, State: state})
	}
	begin := func(txn string, agents ...string) {
		t.Helper()
		b := &twophase.BeginTxn{ID: hawser.TxnID{Namespace: "default", ID: txn}, Deadline: i.stamp + 60e9}
		for _, name := range agents {
			b.Participants = append(b.Participants, twophase.TxnTask{Agent: agentID(name), Payload: []byte("task")})
		}
		i.must(b)
	}
	begin("committed", "c")
	vote("committed", "c")
	begin("open", "fork", "b")
	vote("open", "fork")
	return i.m
}

func cutRevision(t *testing.T, m *fsm.Machine) hawser.Revision {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	k, err := v.Cuts().Info(agentID("cut"))
	if err != nil {
		t.Fatal(err)
	}
	return k.Revision
}

// Messages, effects, transactions and cuts are all restored from an archive. An undecided
// transaction is aborted with a reason that its yes voters can read, and its agents are unlocked. A
// committed transaction stays committed.
func TestArchive_Work(t *testing.T) {
	m := busy(t)
	checkArchive(t, m)
	i := restore(t, m)
	v, err := i.m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	work, err := v.Txns().Work(agentID("fork"))
	if err != nil || len(work.Open) != 1 || work.Open[0].State != hawser.TxnAborted || !strings.Contains(work.Open[0].Reason, "restored") || work.Turn != nil {
		t.Errorf("%+v, %v", work, err)
	}
	if work, err = v.Txns().Work(agentID("c")); err != nil || len(work.Open) != 1 || work.Open[0].State != hawser.TxnCommitted || work.Head.Number != 2 {
		t.Errorf("%+v, %v", work, err)
	}
	next := newSave(agentID("fork"), "next", "next")
	next.Request.Seen = 1
	i.must(next)
	// An archive of a prefix holds the messages and effects of the agents under that prefix,
	// including the effects that they inherit.
	var kinds []string
	for _, encoded := range exportedWork(t, m, "default", "fork") {
		item, err := snapshot.ParseItem(encoded)
		if err != nil {
			t.Fatal(err)
		}
		kinds = append(kinds, strings.TrimPrefix(fmt.Sprintf("%T", item), "*snapshot."))
	}
	if got, want := strings.Join(kinds, " "), "Journal Effect Effect Effect Effect Journal Effect"; got != want {
		t.Errorf("of a prefix: %s, want %s", got, want)
	}
}

// restore returns a new machine that has imported everything that m exports.
func restore(t *testing.T, m *fsm.Machine) *importer {
	t.Helper()
	return restoreItems(t, m, append(archived(t, m, "", ""), exportedWork(t, m, "", "")...))
}

// restoreItems returns a new machine that has imported the given items of m.
func restoreItems(t *testing.T, m *fsm.Machine, items [][]byte) *importer {
	t.Helper()
	i := newImporter(t, max(1, m.Info().Time.UnixNano()))
	i.revision = uint64(m.Info().Revision)
	i.start()
	i.must(&fsm.RaiseLevel{Level: max(table.Level2, m.Info().Level)})
	i.fill(rand.New(rand.NewPCG(1, 2)), items)
	i.must(i.end(items))
	return i
}

// checkArchive restores m's export into a new machine. It fails unless that machine's counters are
// consistent and its export is identical, except that undecided transactions are aborted.
func checkArchive(t *testing.T, m *fsm.Machine) {
	t.Helper()
	if m.Info().Importing {
		return
	}
	checkWithout(t, m)
	i := restore(t, m)
	fsm.CheckStore(t, i.m)
	before, after := comparableItems(t, exportedWork(t, m, "", "")), comparableItems(t, exportedWork(t, i.m, "", ""))
	after = withoutImportAborts(t, m, before, after)
	for n := range max(len(before), len(after)) {
		if n >= len(before) || n >= len(after) || !reflect.DeepEqual(before[n], after[n]) {
			t.Fatalf("%d items of work, restored %d; the first that differs is\n%+v, was\n%+v", len(before), len(after), after[n:min(n+1, len(after))], before[n:min(n+1, len(before))])
		}
	}
}

// comparableItems returns the items without the fields that a restore changes.
func comparableItems(t *testing.T, items [][]byte) (parsed []snapshot.Item) {
	t.Helper()
	for _, encoded := range items {
		item, err := snapshot.ParseItem(encoded)
		if err != nil {
			t.Fatal(err)
		}
		switch item := item.(type) {
		case *snapshot.Session:
			item.Touched, item.Deadline = 0, 0
		case *snapshot.Transaction:
			if item.State == hawser.TxnAborted || !item.State.Decided() {
				aborted := &snapshot.Transaction{ID: item.ID, Manual: item.Manual, State: hawser.TxnAborted, Digest: item.Digest, BegunAt: item.BegunAt, Repeat: item.Repeat}
				for _, p := range item.Participants {
					p.Acknowledged, p.Reason = p.Acknowledged || p.Vote != hawser.VoteYes || p.Quiet, ""
					aborted.Participants = append(aborted.Participants, p)
				}
				item = aborted
			}
			parsed = append(parsed, item)
			continue
		}
		parsed = append(parsed, item)
	}
	return slices.Clip(parsed)
}

// Exporting and restoring 100,000 messages and 100,000 effects takes a few MiB: memory is bounded
// by one agent's journal. The test samples the heap after garbage collections.
func TestArchive_ManyInLittleMemory(t *testing.T) {
	testutil.Long(t)
	const agents, each, most = 10, 10_000, 48 << 20
	var agentItems, work [][]byte
	add := func(to *[][]byte, item snapshot.Item) { *to = append(*to, snapshot.AppendItem(nil, item)) }
	at := time.Unix(1e9, 0).UTC()
	for a := range agents {
		id := agentID(fmt.Sprint("agent-", a))
		add(&agentItems, &snapshot.Agent{ID: id, Head: 1, Floor: 1, Deleted: 1})
		for n := range uint64(each) {
			add(&work, &snapshot.Message{
				Agent: id, Number: n + 1, ID: hawser.MessageID{Session: hawser.SessionID{1}, Sequence: n + 1}, SentAt: at, Revision: 1, Payload: make([]byte, 100),
			})
		}
		add(&work, &snapshot.Inbox{ID: id, Last: each})
	}
	for a := range uint64(agents) {
		add(&work, &snapshot.Journal{Number: a + 1, Owner: agentID(fmt.Sprint("agent-", a))})
		for n := range uint64(each) {
			add(&work, &snapshot.Effect{
				Journal: a + 1, Sequence: n + 1, Since: 1,
				ID: fmt.Sprintf("effect-%05d", each-n), State: hawser.EffectDone, Policy: hawser.OnUnknownAsk, BegunAt: at, FinishedAt: at, Revision: 1, Result: make([]byte, 100),
			})
		}
	}
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	i := newImporter(t, 1e18)
	i.must(&fsm.RaiseLevel{Level: table.Level2})
	i.start()
	i.fill(rand.New(rand.NewPCG(1, 2)), agentItems)
	before := heap()
	for n := 0; n < len(work); n += 500 {
		i.must(&fsm.ImportWork{Archive: i.name, Sequence: uint64(len(agentItems) + n), Items: work[n:min(n+500, len(work))]})
		if n%20_000 != 0 {
			continue
		}
		if now := heap(); now > before+most {
			t.Fatalf("%d bytes more after %d items", now-before, n)
		}
	}
	i.must(&history.ImportEnd{Archive: i.name})
	v, err := i.m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	n := 0
	before = heap()
	if err := v.ExportWork(t.Context(), "", "", func(item snapshot.Item) error {
		if !bytes.Equal(snapshot.AppendItem(nil, item), work[n]) {
			return fmt.Errorf("item %d is %+v", n, item)
		}
		if n++; n%20_000 == 0 {
			if now := heap(); now > before+most {
				return fmt.Errorf("%d bytes more after %d items", now-before, n)
			}
		}
		return nil
	}); err != nil || n != len(work) {
		t.Errorf("%d items of %d: %v", n, len(work), err)
	}
}
