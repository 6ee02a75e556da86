// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

// recreator drives one name whose agent is repeatedly deleted and recreated.
type recreator struct {
	*importer
	id         hawser.AgentID
	head, live uint64
}

func newRecreator(t *testing.T, level uint32) *recreator {
	t.Helper()
	l := &recreator{importer: newImporter(t, 1e18), id: agentID("a")}
	l.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{8}, Generation: 77})
	l.must(&fsm.RaiseLevel{Level: level})
	return l
}

// save saves the given number of versions. Each state contains its version number.
func (l *recreator) save(versions int) {
	for range versions {
		l.head = l.must(newSaveAt(l.id, int(l.head+1), history.Request{Nonce: hawser.NewNonce(), Seen: l.head})).Number
		l.live = l.head
	}
}

func (l *recreator) delete() {
	l.head = l.must(&history.Delete{Agent: l.id, Request: history.Request{Nonce: hawser.NewNonce(), Seen: l.live}, Keep: true}).Number
	l.must(&history.Reclaim{Agent: l.id})
	l.stamp++
}

// undelete restores the agent, and fails unless it then has the given number of versions, all
// intact.
func (l *recreator) undelete(versions int) {
	l.t.Helper()
	l.must(&history.Reclaim{Agent: l.id})
	fsm.CheckStore(l.t, l.m)
	for range 2 {
		if res := l.must(&history.Undelete{Agent: l.id}); res.Number != l.live {
			l.t.Errorf("the newest version is %d, want %d", res.Number, l.live)
		}
	}
	fsm.CheckStore(l.t, l.m)
	checkArchive(l.t, l.m)
	l.see(func(v *fsm.View) error {
		found := 0
		for number := range l.head {
			if _, state, err := v.Materialise(l.id, number+1); err == nil && string(state) == fmt.Sprint("state ", number+1) {
				found++
			}
		}
		if found != versions {
			l.t.Errorf("%d versions are there, want %d", found, versions)
		}
		return nil
	})
}

// Undelete restores all versions of a deleted agent, however often a new agent with the same name
// has saved, and even if the new agent was deleted too. Each delete expires separately, and the
// trash keeps eight deletes per name.
func TestUndelete_BeforeANewAgent(t *testing.T) {
	t.Run("more saves than the window", func(t *testing.T) {
		l := newRecreator(t, table.Level3)
		l.save(70)
		l.delete()
		l.save(70)
		l.undelete(140)
	})
	t.Run("deleted twice", func(t *testing.T) {
		l := newRecreator(t, table.Level3)
		l.save(5)
		l.delete()
		l.save(2)
		l.delete()
		l.undelete(7)
	})
	t.Run("the first delete has expired", func(t *testing.T) {
		l := newRecreator(t, table.Level3)
		l.save(5)
		l.delete()
		l.save(2)
		l.delete()
		l.must(&history.EmptyTrash{Agents: []hawser.AgentID{l.id}, Before: l.stamp - 1})
		l.undelete(2)
	})
	t.Run("deleted ten times", func(t *testing.T) {
		l := newRecreator(t, table.Level3)
		for range 10 {
			l.save(1)
			l.delete()
		}
		l.undelete(8)
	})
}

// After an undelete, no effect that any agent with that name completed runs again.
func TestUndelete_KeepsEffects(t *testing.T) {
	l := newRecreator(t, table.Level3)
	calls := []string{"first", "second", "third"}
	for i, call := range calls {
		if i > 0 {
			l.delete()
		}
		l.save(1)
		l.must(beginOf(l.id, call))
		l.must(&effect.FinishEffect{Agent: l.id, End: effect.EffectEnd{ID: call, Result: []byte(call)}})
	}
	l.undelete(3)
	for _, call := range calls {
		if res := l.must(beginOf(l.id, call)); res.Begun || string(res.Effect.Result) != call {
			t.Errorf("%s: begun %t, result %q", call, res.Begun, res.Effect.Result)
		}
	}
	l.must(&history.Delete{Agent: l.id, Request: history.Request{Nonce: hawser.NewNonce(), Seen: l.live}, Purge: true})
	fsm.CheckStore(t, l.m)
}

// Claim: below feature level 3, saving a new agent can drop versions of a deleted agent with the
// same name. Undelete then refuses to restore an incomplete history, and a cut that lost its
// version can still be deleted.
func TestUndelete_TrashOfLevel2(t *testing.T) {
	l := newRecreator(t, table.Level2)
	l.save(1)
	made := l.must(&cut.MakeCut{Name: agentID("cut"), Agents: []string{"a"}})
	l.delete()
	l.save(70)
	l.must(&cut.DeleteCut{Cut: agentID("cut"), Revision: uint64(made.Revision)})
	l.must(&fsm.RaiseLevel{Level: table.Level3})
	if res := l.apply(&history.Undelete{Agent: l.id})[0]; !errors.Is(res.Err, hawser.ErrRefused) {
		t.Errorf("%+v", res)
	}
	l.delete()
	l.undelete(70)
}

// Claim: the machine matches the model, as in TestMachine_Model, at level 3 and with many deletes
// and undeletes.
func TestUndelete_Model(t *testing.T) {
	testutil.Medium(t)
	g := newGenerator(t, rand.New(rand.NewPCG(testutil.Seed(t), 0)))
	g.newer, g.raised = true, true
	g.apply(g.stamp(0), &fsm.RaiseLevel{Level: table.Level3})
	for n := range 600 {
		commands, id := g.commands(), g.name()
		switch g.rng.IntN(12) {
		case 0:
			commands = append(commands, &history.Undelete{Agent: id})
		case 1:
			commands = append(commands, &history.Delete{Agent: id, Request: history.Request{Nonce: nonce(fmt.Sprint(n)), Seen: g.model.agent(id).live}, Keep: true})
		}
		for _, c := range commands {
			g.apply(g.stamp(n), c)
			if fsm.CheckStore(t, g.m); t.Failed() {
				t.Fatalf("after %T %+v", c, c)
			}
		}
		g.model.check(g.m)
	}
	t.Log(g.model.outcomes)
}
