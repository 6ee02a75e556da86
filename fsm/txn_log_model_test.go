// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"math"
	"math/rand/v2"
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
)

const ledgerKeep = 300 * time.Second

// ledgers drives agents whose states list the attempts that have changed them. The states therefore
// show which commits are in effect, without any knowledge of the log.
type ledgers struct {
	*machine
	rng *rand.Rand
	now time.Time
	log []fsm.Entry
	// states holds the versions of each agent, oldest first.
	states    map[string][]string
	decisions []hawser.TxnInfo
	// payloads holds the payload of each attempt, and guarded the commit on which the callers of an id rely.
	payloads map[uint64]string
	guarded  map[string]hawser.TxnInfo
	seen     map[string]int
}

func newLedgers(t *testing.T, stream uint64) *ledgers {
	t.Helper()
	return &ledgers{
		machine: newMachine(t), rng: rand.New(rand.NewPCG(testutil.Seed(t), stream)), now: time.Unix(1000, 0),
		states: map[string][]string{}, payloads: map[uint64]string{}, guarded: map[string]hawser.TxnInfo{}, seen: map[string]int{},
	}
}

// Claim: under repeats, rollbacks, expiry and a size limit, an id with Once commits at most once, a repeat
// succeeds only while the states contain its commit, and the log has every decision that it claims to
// have. Replicas agree regardless of batching.
func TestTxnLog_Model(t *testing.T) {
	testutil.SkipUnderRace(t)
	l := newLedgers(t, 0)
	l.must(&fsm.RaiseLevel{Level: fsm.MaxLevel})
	for _, name := range []string{"a", "b", "c"} {
		l.must(newSave(agentID(name), "new", name))
		l.states[name] = []string{"new"}
	}
	for step := range 1500 {
		if step%150 == 0 {
			l.must(&txnlog.Configure{Namespace: "default", Keep: int64(ledgerKeep), MaxBytes: []uint64{1 << 20, 5000, 2000}[step/150%3]})
		}
		if l.rng.IntN(5) == 0 {
			l.rollBack()
		} else {
			l.transact()
		}
		l.advance()
		l.check()
	}
	for _, outcome := range []string{"repeated", "undone", "mismatch", "in use", "full", "shortened", "reused"} {
		if l.seen[outcome] == 0 {
			t.Errorf("the test never produced %q: %v", outcome, l.seen)
		}
	}
	l.checkBatching()
}

func (l *ledgers) checkBatching() {
	t := l.t
	single, batched := newReplica(t, l.rng, l.log, nil), newReplica(t, l.rng, l.log, nil)
	for single.next < len(l.log) {
		single.apply(1)
	}
	for batched.want = single.got; batched.next < len(l.log); {
		batched.apply(1 + l.rng.IntN(400))
	}
	if single.digest() != batched.digest() {
		t.Error("the state depends on the batching")
	}
}

func (l *ledgers) run(c fsm.Command) table.Result {
	l.t.Helper()
	l.index++
	l.log = append(l.log, command(l.index, l.now.UnixNano(), c))
	out, err := l.m.Apply(l.log[len(l.log)-1:])
	if err != nil {
		l.t.Fatal(err)
	}
	return out[0].Results[0]
}

func (l *ledgers) must(c fsm.Command) table.Result {
	l.t.Helper()
	res := l.run(c)
	if res.Err != nil {
		l.t.Fatalf("%T %+v: %v", c, c, res.Err)
	}
	return res
}

func (l *ledgers) head(name string) string { return l.states[name][len(l.states[name])-1] }

func ledgerLine(t hawser.TxnInfo) string { return fmt.Sprintf("<%d>", t.Attempt) }

func (l *ledgers) isUndone(t hawser.TxnInfo) bool {
	return t.State == hawser.TxnCommitted && slices.ContainsFunc(t.Participants, func(p hawser.TxnParticipant) bool {
		return p.Version != 0 && !strings.Contains(l.head(p.Agent.Name), ledgerLine(t))
	})
}

func (l *ledgers) rollBack() {
	name := []string{"a", "b", "c"}[l.rng.IntN(3)]
	head := len(l.states[name])
	to := max(1, head-l.rng.IntN(5))
	l.must(&history.Rollback{Agent: agentID(name), Number: uint64(to), Request: history.Request{Nonce: nonce(fmt.Sprint(l.index)), Seen: uint64(head)}})
	l.states[name] = append(l.states[name], l.states[name][to-1])
}

func (l *ledgers) transact() {
	n := l.rng.IntN(16)
	b := newTxn(fmt.Sprint("t", n), 0, "a", []string{"b", "c"}[n%2])
	b.Deadline, b.Once = l.now.Add(20*time.Second).UnixNano(), n < 8 != (l.rng.IntN(10) == 0)
	payload := fmt.Sprint(l.rng.IntN(8) == 0)
	b.Participants[0].Payload = []byte(payload)
	if l.rng.IntN(2) == 0 {
		slices.Reverse(b.Participants)
	}
	res := l.run(b)
	if first, ok := l.guarded[b.ID.ID]; ok && l.now.Sub(first.DecidedAt) < ledgerKeep {
		l.checkRepeat(first, payload, res)
		return
	}
	switch {
	case res.Err != nil:
		l.seen[map[hawser.Code]string{hawser.CodeTxnLocked: "in use", hawser.CodeStorageFull: "full"}[hawser.CodeOf(res.Err)]]++
	case res.Repeated: // a request with Once has found a commit without it
		l.guarded[b.ID.ID] = *res.Txn
		l.checkRepeat(*res.Txn, payload, res)
	default:
		l.payloads[res.Txn.Attempt] = payload
		l.vote(*res.Txn)
	}
}

func (l *ledgers) checkRepeat(first hawser.TxnInfo, payload string, res table.Result) {
	outcome, want := "repeated", hawser.CodeOK
	switch {
	case payload != l.payloads[first.Attempt]:
		outcome, want = "mismatch", hawser.CodeRequestMismatch
	case l.isUndone(first):
		outcome, want = "undone", hawser.CodeTxnUndone
	}
	l.seen[outcome]++
	if hawser.CodeOf(res.Err) != want || res.Err == nil && (!res.Txn.Repeated || res.Txn.Revision != first.Revision) {
		l.t.Fatalf("a repeat of %+v got %+v, %v; want %s", first, res.Txn, res.Err, outcome)
	}
}

func (l *ledgers) vote(t hawser.TxnInfo) {
	for _, p := range t.Participants {
		name := p.Agent.Name
		v := newVote(t.ID.ID, name, l.head(name)+ledgerLine(t), uint64(len(l.states[name])))
		v.Quiet, v.Attempt = true, t.Attempt
		if l.rng.IntN(6) == 0 {
			v.Yes, v.State = false, nil
		}
		if t = *l.must(v).Txn; t.State.Decided() {
			break
		}
	}
	if l.decisions = append(l.decisions, t); t.State != hawser.TxnCommitted {
		return
	}
	for _, p := range t.Participants {
		l.states[p.Agent.Name] = append(l.states[p.Agent.Name], l.head(p.Agent.Name)+ledgerLine(t))
	}
	l.seen["reused"] += int(t.EarlierCommits)
	if t.Once {
		l.guarded[t.ID.ID] = t
	}
}

// advance lets time pass, and proposes the commands of the leader.
func (l *ledgers) advance() {
	l.now = l.now.Add(time.Duration(1+l.rng.IntN(8)) * time.Second)
	v := l.view()
	defer v.Close()
	due, err := v.DueTxns(time.Time{}, l.now)
	if err != nil {
		l.t.Fatal(err)
	}
	l.must(&twophase.SweepTxns{IDs: due})
	namespaces, err := txnlog.Due(v.Tx(), l.now.UnixNano())
	if err != nil {
		l.t.Fatal(err)
	}
	for more := len(namespaces) > 0; more; {
		more = l.must(&txnlog.Trim{Namespace: namespaces[0]}).More
	}
}

func (l *ledgers) check() {
	v := l.view()
	defer v.Close()
	log, err := v.Txns().Log("default")
	status := log.Status(l.now.UnixNano())
	if err != nil || status.Bytes > max(status.MaxBytes, status.ProtectedBytes) {
		l.t.Fatalf("status %+v, %v", status, err)
	}
	if status.Shortened {
		l.seen["shortened"]++
	}
	l.decisions = slices.DeleteFunc(l.decisions, func(t hawser.TxnInfo) bool { return l.now.Sub(t.DecidedAt) >= ledgerKeep })
	agent := []string{"", "b", "c"}[l.rng.IntN(3)]
	listed := loggedTxns(l.t, v, agent)
	for _, want := range l.decisions {
		switch {
		case agent != "" && !slices.ContainsFunc(want.Participants, func(p hawser.TxnParticipant) bool { return p.Agent.Name == agent }):
		case len(listed) > 0 && listed[0].Attempt == want.Attempt:
			if got := listed[0]; got.State != want.State || got.Undone != l.isUndone(want) {
				l.t.Fatalf("listed %+v, want %+v, undone: %t", got, want, l.isUndone(want))
			}
			listed = listed[1:]
		case !status.Shortened || !want.DecidedAt.Before(status.Since):
			l.t.Fatalf("the log lacks %+v, although its status is %+v", want, status)
		}
	}
	if len(listed) > 0 {
		l.t.Fatalf("unexpected entries: %+v", listed)
	}
	if l.rng.IntN(50) == 0 {
		fsm.CheckStore(l.t, l.m)
	}
}

// loggedTxns lists the log of the default namespace, or only the entries of an agent. It checks
// that a backward search for aborts agrees with that list.
func loggedTxns(t *testing.T, v *fsm.View, agent string) (listed []hawser.TxnInfo) {
	t.Helper()
	if err := v.Txns().ScanLog("default", txnlog.Query{Before: txnlog.PositionAt(math.MaxInt64), Agent: agent}, func(_ txnlog.Position, t hawser.TxnInfo) bool {
		listed = append(listed, t)
		return true
	}); err != nil {
		t.Fatal(err)
	}
	var aborts []hawser.TxnInfo
	search := txnlog.Query{Before: txnlog.PositionAt(math.MaxInt64), Agent: agent, NewestFirst: true, Outcome: hawser.TxnAborted}
	if err := v.Txns().ScanLog("default", search, func(_ txnlog.Position, t hawser.TxnInfo) bool {
		aborts = append(aborts, t)
		return true
	}); err != nil {
		t.Fatal(err)
	}
	slices.Reverse(aborts)
	want := slices.DeleteFunc(slices.Clone(listed), func(t hawser.TxnInfo) bool { return t.State != hawser.TxnAborted })
	if !slices.EqualFunc(aborts, want, func(a, b hawser.TxnInfo) bool { return a.ID == b.ID && a.Revision == b.Revision }) {
		t.Fatalf("the backward search found %+v, want %+v", aborts, want)
	}
	return listed
}
