// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/testutil"
)

// machine is a real state machine in memory.
type machine struct {
	*fsm.Machine
	t *testing.T
	// reads is a term that serves only as an environment.
	reads *term
	index uint64
}

// newMachine returns a machine whose prefix is served. The caller must call close.
func newMachine(t *testing.T) *machine {
	t.Helper()
	opened, err := fsm.Open("state", fsm.Options{FS: vfs.NewMem(), MemTableBytes: 4 << 20, CacheBytes: 1 << 20, AgentBytes: 1 << 16})
	if err != nil {
		t.Fatal(err)
	}
	m := &machine{Machine: opened, t: t, reads: &term{View: opened.View}}
	for _, c := range []fsm.Command{
		&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{7}, Generation: generation},
		&fsm.RaiseLevel{Level: fsm.MaxLevel}, &queue.Serve{Prefix: prefix, Votes: true},
	} {
		if res := m.apply(time.Unix(1, 0), c); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	return m
}

func (m *machine) close() {
	m.reads.closeView()
	if err := errors.Join(m.reads.failure, m.Discard()); err != nil {
		m.t.Error(err)
	}
}

func (m *machine) applyEntry(now time.Time, c fsm.Command) []fsm.Applied {
	m.reads.closeView()
	m.index++
	data := fsm.AppendBatch(nil, fsm.BatchID{}, now.UnixNano(), [][]byte{fsm.AppendCommand(nil, c)})
	applied, err := m.Apply([]fsm.Entry{{Index: m.index, Term: 1, Kind: fsm.EntryCommand, Data: data}})
	if err != nil {
		m.t.Fatalf("%T: %v", c, err)
	}
	return applied
}

func (m *machine) apply(now time.Time, c fsm.Command) fsm.Result {
	return m.applyEntry(now, c)[0].Results[0]
}

// compareStores compares the results of the machine and the model, and their agents.
func (w *world) compareStores(c fsm.Command, got, want *fsm.Result) {
	summary := func(res *fsm.Result) string {
		_, isVoteError := errors.AsType[*twophase.VoteError](res.Err)
		if res.Err != nil || res.Txn == nil {
			return fmt.Sprint(hawser.CodeOf(res.Err), isVoteError)
		}
		return fmt.Sprint(res.Repeated, res.Txn.State, res.Txn.Done, res.Txn.Attempt)
	}
	if _, isAcknowledgement := c.(*twophase.AcknowledgeTxn); !isAcknowledgement && summary(got) != summary(want) {
		w.failf("%T has the result %s (%v), and in the model %s", c, summary(got), got.Err, summary(want))
	}
	for agent := range w.agents {
		if w.model.agents[agent].head() == 0 {
			continue
		}
		got, want := w.voterStatus(agentID(agent)), w.model.voterStatus(agentID(agent))
		got.Turn = min(got.Turn, 1) // the model has other revisions
		want.Turn = min(want.Turn, 1)
		if got != want {
			w.failf("after %T, agent %c has the status %+v, and in the model %+v", c, 'a'+agent, got, want)
		}
	}
}

// Claim: as for TestScheduler_AllInterleavings, in random histories with up to 5 agents, 24 transactions and
// 30 faults. One history in ten uses the real state machine, and compares the model of the store with it.
func TestScheduler_RandomWalk(t *testing.T) {
	testutil.SkipUnderRace(t)
	walkAll(t, 0, 200)
}

// Claim: as for TestScheduler_RandomWalk, in more histories.
func TestScheduler_LongRandomWalk(t *testing.T) {
	testutil.Long(t)
	testutil.SkipUnderRace(t)
	walkAll(t, 200, 5000)
}

func walkAll(t *testing.T, first, end uint64) {
	t.Helper()
	seed := testutil.Seed(t)
	decisions := map[hawser.TxnState]int{}
	for n := first; n < end; n++ {
		rng := rand.New(rand.NewPCG(seed, n))
		var m *machine
		if n%10 == 0 {
			m = newMachine(t)
		}
		w := newWorld(randomShape(rng), m)
		history := walk(w, rng)
		if m != nil {
			m.close()
		}
		if w.violation != "" {
			t.Fatalf("history %d of %+v: %s, after:\n%s", n, *w.shape, w.violation, formatHistory(history))
		}
		for _, c := range w.calls {
			decisions[c.decision]++
		}
	}
	if decisions[hawser.TxnCommitted] < int(end-first) || decisions[hawser.TxnAborted] == 0 {
		t.Errorf("the histories have too few decisions of one kind: %v", decisions)
	}
	t.Logf("decisions: %v", decisions)
}

func randomShape(rng *rand.Rand) *shape {
	var agents, transfers strings.Builder
	for range 2 + rng.IntN(len(agentNames)-1) {
		agents.WriteByte("ooossx"[rng.IntN(6)])
	}
	for range 2 + rng.IntN(23) {
		for _, agent := range rng.Perm(agents.Len())[:min(agents.Len(), 2+rng.IntN(5)/4)] {
			transfers.WriteByte(byte('a' + agent))
		}
		transfers.WriteString([]string{"! ", "+ ", " "}[min(rng.IntN(16), 2)])
	}
	s := newShape(agents.String(), transfers.String(), rng.IntN(6))
	s.workers = 1 + rng.IntN(2)
	return s
}

// walk performs random actions until the world is over or has a violation, and returns them. Each history
// prefers some kinds of actions, so that chains and queues grow.
func walk(w *world, rng *rand.Rand) (history []action) {
	faults := rng.IntN(31)
	rare := []actionKind{doBegin, doSend, doReceive, doApply, doStore, doDecide}[rng.IntN(6)]
	for w.violation == "" {
		actions := w.progress()
		switch {
		case len(actions) == 0 && w.isOver():
			w.checkEnd()
			return history
		case len(history) > 20*maxHistory:
			w.failf("livelock")
			return history
		case faults > 0 && rng.IntN(8) == 0:
			actions = w.faults()
			faults--
		case len(actions) == 0:
			actions = []action{{kind: doWait}}
		}
		a := actions[rng.IntN(len(actions))]
		for retries := 5; retries > 0 && (a.kind == rare || (a.kind == faultDeadlines && faults > 0)); retries-- {
			a = actions[rng.IntN(len(actions))]
		}
		history = append(history, a)
		w.do(a)
	}
	return history
}
