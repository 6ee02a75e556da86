// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// at applies commands in one entry with the given timestamp in seconds, and fails if any is
// rejected.
func (m *machine) at(seconds int64, commands ...fsm.Command) (results []table.Result) {
	m.t.Helper()
	m.index++
	out, err := m.m.Apply([]fsm.Entry{command(m.index, seconds*1e9, commands...)})
	if err != nil {
		m.t.Fatal(err)
	}
	for i, res := range out[0].Results {
		if res.Err != nil {
			m.t.Fatalf("%T %+v: %v", commands[i], commands[i], res.Err)
		}
	}
	return out[0].Results
}

// try applies a command, and returns the error with which it was rejected, or nil.
func (m *machine) try(seconds int64, c fsm.Command) error {
	m.t.Helper()
	m.index++
	out, err := m.m.Apply([]fsm.Entry{command(m.index, seconds*1e9, c)})
	if err != nil {
		m.t.Fatal(err)
	}
	return out[0].Results[0].Err
}

func (m *machine) view() *fsm.View {
	m.t.Helper()
	v, err := m.m.View()
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = v.Close() })
	return v
}

// newTxn returns a command that begins a transaction of agents, with the deadline until in seconds.
func newTxn(id string, until int64, agents ...string) *twophase.BeginTxn {
	b := &twophase.BeginTxn{ID: txnID(id), Deadline: until * 1e9}
	for _, name := range agents {
		b.Participants = append(b.Participants, twophase.TxnTask{Agent: agentID(name), Payload: []byte("do " + name)})
	}
	return b
}

// newVote returns a yes vote that stages a state based on version n.
func newVote(id, agent, state string, n uint64) *twophase.VoteTxn {
	s := newSave(agentID(agent), state, id+agent)
	s.Expect = &n
	return &twophase.VoteTxn{ID: txnID(id), Agent: agentID(agent), Yes: true, State: s}
}

// An agent can be in 1,000 undecided transactions, and a namespace can have 10,000 unfinished ones
// and 1 GiB of staged votes. Beyond a limit the command is rejected, and finished transactions free
// capacity.
func TestTxn_Limits(t *testing.T) {
	const queued, open, staged = 1000, 10_000, 1 << 30
	m := newMachine(t)
	m.at(1, newSave(agentID("a"), "a", "a"), newSave(agentID("b"), "b", "b"))
	begins := make([]fsm.Command, queued)
	for n := range begins {
		begins[n] = newTxn(fmt.Sprintf("t%04d", n), 100, "a")
	}
	m.at(1, begins...)
	if err := m.try(1, newTxn("more", 100, "b", "a")); !errors.Is(err, hawser.ErrOverloaded) {
		t.Errorf("one more for an agent: %v", err)
	}
	m.at(1, &twophase.DecideTxn{ID: txnID("t0500"), Reason: "room"}, newTxn("more", 100, "b", "a"))

	for _, c := range []struct {
		open uint64
		want error
	}{{open, hawser.ErrOverloaded}, {open - 1, nil}} {
		if err := fsm.PretendTally(m.m, "default", c.open, 0); err != nil {
			t.Fatal(err)
		}
		if err := m.try(1, newTxn("another", 100, "b")); !errors.Is(err, c.want) {
			t.Errorf("one more than %d: %v", c.open, err)
		}
	}
	vote := newVote("t0000", "a", "next", 1)
	vote.State.Request = history.Request{}
	for _, c := range []struct {
		staged uint64
		want   error
	}{{staged - 3, hawser.ErrOverloaded}, {staged - 4, nil}} {
		if err := fsm.PretendTally(m.m, "default", queued, c.staged); err != nil {
			t.Fatal(err)
		}
		if err := m.try(1, vote); !errors.Is(err, c.want) {
			t.Errorf("4 bytes more than %d: %v", c.staged, err)
		}
	}
	if err := fsm.PretendTally(m.m, "default", queued+1, 0); err != nil { // restore the real counters
		t.Fatal(err)
	}
	fsm.CheckStore(t, m.m)
}

// The head of a long queue is found in constant time, however many transactions preceded it, and
// the queue is served in order.
func TestTxn_LongQueue(t *testing.T) {
	const n = 1000
	m := newMachine(t)
	m.at(1, newSave(agentID("a"), "a", "a"))
	begins, votes := make([]fsm.Command, n), make([]fsm.Command, n)
	for i := range n {
		begins[i] = newTxn(fmt.Sprintf("t%04d", n-i), 100, "a")
		votes[i] = &twophase.VoteTxn{ID: txnID(fmt.Sprintf("t%04d", n-i)), Agent: agentID("a"), Yes: true, Quiet: true}
	}
	m.at(1, begins...)
	if err := m.try(1, votes[1]); !errors.Is(err, hawser.ErrTxnLocked) || !strings.Contains(err.Error(), fmt.Sprintf("t%04d", n)) {
		t.Errorf("out of turn: %v", err)
	}
	for from := 0; from < n; from += 100 {
		m.at(1, votes[from:from+100]...)
	}
	infos, err := m.view().Txns().List("default", "", 0)
	if err != nil || len(infos) != hawser.DefaultPage || !infos[0].Done || infos[0].State != hawser.TxnCommitted {
		t.Errorf("%d listed, %+v, %v", len(infos), infos[0], err)
	}
	fsm.CheckStore(t, m.m)
}

// One SweepTxns command handles at most 256 transactions and 256 of their participants, and reports
// whether more remain. Repeating the command eventually handles all of them.
func TestSweepTxns_InPieces(t *testing.T) {
	const agents = 20
	m := newMachine(t)
	var commands []fsm.Command
	names := make([]string, agents)
	for i := range names {
		names[i] = fmt.Sprintf("a%02d", i)
		commands = append(commands, newSave(agentID(names[i]), "x", names[i]))
	}
	for i := range 300 {
		commands = append(commands, newTxn(fmt.Sprintf("t%03d", i), 10, names...))
	}
	m.at(1, commands...)
	m.at(2, newVote("t000", "a00", "bound", 1))
	if err := m.try(10, &twophase.SweepTxns{IDs: make([]hawser.TxnID, 257)}); !errors.Is(err, hawser.ErrInvalid) {
		t.Errorf("257 of them: %v", err)
	}
	if err := m.try(10, &twophase.SweepTxns{IDs: []hawser.TxnID{txnID("t000"), {}}}); !errors.Is(err, hawser.ErrInvalid) {
		t.Errorf("one without a name: %v", err)
	}
	if info, err := m.view().Txns().Info(txnID("t000")); err != nil || info.State != hawser.TxnPending {
		t.Errorf("a sweep that was refused did %+v, %v", info, err)
	}
	if ids, err := m.view().DueTxns(time.Time{}, time.Unix(9, 0)); err != nil || len(ids) != 0 {
		t.Errorf("due too early: %v, %v", ids, err)
	}
	swept := uint64(0)
	for range 1000 {
		ids, err := m.view().DueTxns(time.Time{}, time.Unix(20, 0)) // a transaction that the sweep has just aborted is not listed again at this time, so the loop ends
		if err != nil || len(ids) > 256 {
			t.Fatal(len(ids), err)
		}
		if len(ids) == 0 {
			break
		}
		res := m.at(10, &twophase.SweepTxns{IDs: ids})[0]
		if len(res.Events) > 1000 || res.Pruned == 0 || res.Pruned < uint64(len(ids)) && !res.More {
			t.Fatalf("swept %d of %d, more %t, %d events", res.Pruned, len(ids), res.More, len(res.Events))
		}
		swept += res.Pruned
	}
	if infos, err := m.view().Txns().List("default", "", 0); swept != 300+299 || err != nil || len(infos) != 1 {
		t.Errorf("swept %d, left %+v, %v", swept, infos, err)
	}
	m.at(10, &twophase.AcknowledgeTxn{ID: txnID("t000"), Agent: agentID("a00")}, &twophase.SweepTxns{IDs: []hawser.TxnID{txnID("t000")}})
	if counts := fsm.CountKeys(t, m.m); counts['x']+counts['q']+counts['k']+counts['y']+counts['z']+counts['b'] != 0 {
		t.Errorf("left of transactions: %v", counts)
	}
	fsm.CheckStore(t, m.m)
}

// A caller that lost the response to a vote can ask whether the vote was accepted.
func TestView_Voted(t *testing.T) {
	m := newMachine(t)
	m.at(1, newSave(agentID("a"), "a", "a"), newSave(agentID("b"), "b", "b"), newTxn("t", 10, "a", "b"))
	vote, other, unknown := newVote("t", "a", "next", 1), newVote("t", "a", "other", 1), newVote("u", "a", "next", 1)
	for _, c := range []struct {
		when string
		do   []fsm.Command
		want bool
	}{
		{"before", nil, false},
		{"after", []fsm.Command{vote}, true},
		{"when decided", []fsm.Command{&twophase.DecideTxn{ID: txnID("t"), Reason: "r"}}, true},
	} {
		m.at(1, c.do...)
		if got, err := m.view().Txns().Voted(vote); got != c.want || err != nil {
			t.Errorf("%s: %t, %v", c.when, got, err)
		}
		for _, v := range []*twophase.VoteTxn{other, unknown, {ID: txnID("t"), Agent: agentID("a")}} {
			if got, err := m.view().Txns().Voted(v); got || err != nil {
				t.Errorf("another one, %s: %t, %v", c.when, got, err)
			}
		}
	}
}

// An archive taken while transactions are in flight contains no data of those transactions. It also
// omits an agent that was claimed but never saved. After a restore, no agent is locked or queued.
func TestExport_DuringTransactions(t *testing.T) {
	m := newMachine(t)
	m.at(1, newSave(agentID("a"), "a1", "a"), newSave(agentID("b"), "b1", "b"), newTxn("done", 10, "a", "b"))
	m.at(1, newVote("done", "a", "a2", 1), newVote("done", "b", "b2", 1))
	before := archived(t, m.m, "", "")
	m.at(1,
		&claim.OpenLease{Lease: leaseID("L"), Instance: "i", TTL: time.Second}, &claim.Acquire{Resource: claimOf(agentID("new")), Lease: leaseID("L")},
		newTxn("open", 10, "a", "b", "new"), newTxn("next", 10, "b", "a"), newVote("open", "a", "hidden", 2),
	)
	first := newVote("open", "new", "hidden", 0)
	first.Fence = hawser.NewToken(0, 1)
	m.at(1, first)
	items := archived(t, m.m, "", "")
	if got, want := outline(t, items), outline(t, before); got != want || strings.Contains(fmt.Sprintf("%s", items), "hidden") {
		t.Errorf("exports %s beside a transaction, and %s before", got, want)
	}
	into := newImporter(t, 2e9)
	into.start()
	into.fill(rand.New(rand.NewPCG(1, 2)), items)
	into.must(into.end(items))
	fsm.CheckStore(t, into.m)
	if counts := fsm.CountKeys(t, into.m); counts['x']+counts['q']+counts['k']+counts['y']+counts['z']+counts['b'] != 0 {
		t.Errorf("restored of transactions: %v", counts)
	}
	v, err := into.m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	if version, state, err := v.Materialise(agentID("a"), 0); err != nil || string(state) != "a2" || version.Number != 2 {
		t.Errorf("restored %+v, %q, %v", version, state, err)
	}
	if _, err := v.Txns().Info(txnID("open")); !errors.Is(err, hawser.ErrNotFound) {
		t.Errorf("the transaction after the restore: %v", err)
	}
	late := newVote("open", "b", "late", 2)
	late.Generation = 77
	if err := into.apply(late)[0].Err; !errors.Is(err, hawser.ErrWrongGeneration) {
		t.Errorf("a vote from before the restore: %v", err)
	}
	save := newSave(agentID("a"), "free", "free")
	save.Request.Seen = 2
	into.must(save)
	into.stamp = into.m.Info().Time.UnixNano()
	begin := newTxn("open", 0, "a", "b")
	begin.Deadline = into.stamp + 1e9
	into.must(begin)
	fsm.CheckStore(t, into.m)
}

// Claim: Txns.Begun finds the transaction that an earlier attempt of a BeginTxn began. It does not
// return a different transaction that has the same ID.
func TestTxns_Begun(t *testing.T) {
	m := newMachine(t)
	m.at(1, newSave(agentID("a"), "x", "a"))
	b := newTxn("t", 10, "a")
	if _, err := m.view().Txns().Begun(b); !errors.Is(err, hawser.ErrNotFound) {
		t.Errorf("before it begins: %v", err)
	}
	m.at(2, b)
	if info, err := m.view().Txns().Begun(b); err != nil || info.State != hawser.TxnPending {
		t.Errorf("%+v, %v", info, err)
	}
	for name, change := range map[string]func(*twophase.BeginTxn){
		"another deadline": func(b *twophase.BeginTxn) { b.Deadline++ },
		"another payload": func(b *twophase.BeginTxn) {
			b.Participants = []twophase.TxnTask{{Agent: agentID("a"), Payload: []byte("other")}}
		},
		"another generation": func(b *twophase.BeginTxn) { b.Generation = 1e9 },
	} {
		other := *b
		change(&other)
		if _, err := m.view().Txns().Begun(&other); !errors.Is(err, hawser.ErrNotFound) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
