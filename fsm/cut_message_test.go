// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

func messagesTo(name string, n int) []inbox.Emission {
	return slices.Repeat([]inbox.Emission{{Agent: agentID(name)}}, n)
}

// Claim: a rollback to a cut from before the upgrade names the agents that may have lost messages. After
// the upgrade, it also withdraws the messages of the undone work.
func TestCutMessages_EarlierCut(t *testing.T) {
	for level, left := range map[uint32]int{table.Level6: 1, table.Level7: 0} {
		c := newCrewMachine(t, table.Level6, "a", "b")
		c.save("a", nil, messagesTo("b", 1)...)
		k := c.cut("old", "a", "b")
		c.must(&fsm.RaiseLevel{Level: level})
		c.handle(c.inbox("b")[0])
		c.save("a", nil, messagesTo("b", 1)...)
		got := c.must(c.rollback(k)).Rollback.Agents
		if len(got[0].Warnings) > 0 || !hasWarning(got[1], "may have lost") || len(c.inbox("b")) != left || hasWarning(got[1], "undone work") != (left > 0) {
			t.Errorf("level %d: %+v, inbox %v", level, got, c.inbox("b"))
		}
	}
}

// Claim: a cut says if it cannot keep an inbox, and a rollback that would overfill one changes nothing.
func TestCutMessages_Limits(t *testing.T) {
	testutil.Medium(t)
	c := newCrewMachine(t, fsm.MaxLevel, "a", "outsider")
	for range 100 {
		c.save("outsider", nil, messagesTo("a", 100)...)
	}
	first := c.cut("first", "a")
	for i := range 10 {
		if got := c.cut(fmt.Sprint(i), "a").Agents[0]; got.OmitsMessages != (i == 9) {
			t.Errorf("cut %d: %+v", i, got)
		}
	}
	c.save("a", []uint64{1})
	c.save("outsider", nil, messagesTo("a", 1)...)
	if err := c.try(c.rollback(first)).Err; !errors.Is(err, hawser.ErrRefused) || c.head("a").Resumes != 0 {
		t.Errorf("a rollback into a full inbox: %v", err)
	}
	c.must(&inbox.DropMessage{Agent: agentID("a"), Number: 10_001})
	if got := c.must(c.rollback(first)).Rollback.Agents[0]; got.Returned != 1 {
		t.Errorf("%+v", got)
	}
}

// Claim: the report names messages to outsiders, commits that reach beyond the cut, and newer agents.
func TestCutMessages_Warnings(t *testing.T) {
	c := newCrewMachine(t, fsm.MaxLevel, "crew/a", "crew/b", "outsider")
	k := c.must(&cut.MakeCut{Name: agentID("k"), ByPrefix: true, Prefix: "crew"}).Cut
	begin := newTxn("pay", 0, "crew/a", "outsider")
	begin.Deadline = c.now + 60e9
	c.must(begin)
	c.must(newVote("pay", "crew/a", "next", 1))
	c.must(newVote("pay", "outsider", "next", 1))
	c.save("crew/a", nil, messagesTo("outsider", 1)...)
	c.save("crew/b", nil, messagesTo("crew/a", 1)...)
	c.save("crew/new", nil)
	v := must(c.m.View())
	defer v.Close()
	for _, r := range []hawser.RollbackReport{must(v.Cuts().Plan(k.Name)), *c.must(c.rollback(k)).Rollback} {
		for _, text := range []string{"not recalled", `database, is not undone for the transaction "pay"`, `keep their part of the transaction "pay"`} {
			if !hasWarning(r.Agents[0], text) {
				t.Errorf("no warning %q: %+v", text, r)
			}
		}
		if r.Agents[0].Withdrawn != 1 || len(r.Agents[1].Warnings) > 0 || !slices.Equal(r.Newer, []hawser.AgentID{agentID("crew/new")}) {
			t.Errorf("%+v", r)
		}
	}
}

// Claim: the report names the work that would happen twice although no journal or sender records it.
func TestCutMessages_Repeats(t *testing.T) {
	c := newCrewMachine(t, fsm.MaxLevel, "a")
	run := newSave(agentID("runs/1"), "open", "open")
	run.Labels = map[string]string{"run": "open"}
	c.must(run)
	c.save("a", nil, messagesTo("a", 1)...)
	k := c.cut("k", "a", "runs/1")
	c.save("runs/1", nil)
	c.must(&inbox.DropMessage{Agent: agentID("a"), Number: 1})
	err := c.ask(&inbox.SendMessage{Agent: agentID("a"), ID: hawser.MessageID{Session: hawser.SessionID{1}, Sequence: 1}})
	got := c.must(c.rollback(k)).Rollback.Agents
	if err != nil || !hasWarning(got[0], "has dropped") || !hasWarning(got[0], "name no sender") || !hasWarning(got[1], "steps run again") {
		t.Errorf("%+v, %v", got, err)
	}
}

// Claim: an asker that returns after its session has expired does not deliver its question again.
func TestQuestion_ExpiredSession(t *testing.T) {
	c := newCrewMachine(t, fsm.MaxLevel, "a", "b")
	q := c.question("a", "b")
	for day := range 3 {
		if day == 2 {
			c.handle(c.inbox("b")[0])
		}
		if err := c.ask(q); err != nil || c.traces(q) != 1 {
			t.Fatalf("day %d: %d copies, %v", day, c.traces(q), err)
		}
		c.now += 25 * 3600e9
		c.must(&inbox.ExpireSessions{Sessions: []inbox.SessionRef{{Namespace: "default", Session: q.ID.Session}}})
	}
}

// Claim: an asker that waits for days never delivers a consumed question again.
func TestQuestion_LongWait(t *testing.T) {
	c := newCrewMachine(t, fsm.MaxLevel, "a", "b")
	q := c.question("a", "b")
	err := c.ask(q)
	c.save("b", []uint64{1})
	for range 72 {
		c.now += 3600e9
		c.must(&inbox.ExpireSessions{Sessions: []inbox.SessionRef{{Namespace: "default", Session: q.ID.Session}}})
		if c.check(q) == hawser.CodeMessageGone {
			err = errors.Join(err, c.ask(q))
		}
	}
	if err != nil || c.traces(q) != 0 {
		t.Errorf("%d copies, %v", c.traces(q), err)
	}
}

// Claim: an agent that a rollback had reopened before the cut does not become finished.
func TestCutMessages_FinishedMark(t *testing.T) {
	c := newCrewMachine(t, fsm.MaxLevel)
	done := newSave(agentID("a"), "done", "done")
	done.Labels = map[string]string{"hawser.finished": "true"}
	c.must(done)
	finished := c.cut("finished", "a")
	c.must(&history.Rollback{Agent: agentID("a"), Number: 1, Request: c.request(1)})
	for _, k := range []*hawser.Cut{c.cut("reopened", "a"), finished} {
		c.must(c.rollback(k))
		if head := c.head("a"); head.Resumes != k.Agents[0].Number || (len(head.Labels) > 0) != (k == finished) {
			t.Errorf("after a rollback to %s: %+v", k.Name, head)
		}
	}
}

// Claim: a question fails if an operator drops it or its answer, and can then be asked again.
func TestQuestion_Dropped(t *testing.T) {
	for _, holder := range []string{"a", "b"} {
		c := newCrewMachine(t, fsm.MaxLevel, "a", "b")
		q := c.question("a", "b")
		if err := c.ask(q); err != nil {
			t.Fatal(err)
		}
		if holder == "a" {
			c.handle(c.inbox("b")[0])
		}
		c.must(&inbox.DropMessage{Agent: agentID(holder), Number: 1})
		if code, err := c.check(q), c.ask(q); code != hawser.CodeRefused || !errors.Is(err, hawser.ErrRefused) {
			t.Errorf("dropped at %s: %s, %v", holder, code, err)
		}
		c.must(&inbox.CloseSession{Namespace: "default", Session: q.ID.Session})
		if err := c.ask(q); err != nil || c.traces(q) != 1 {
			t.Errorf("asked again: %d copies, %v", c.traces(q), err)
		}
	}
}

// Claim: a question that its recipient has consumed is not sent again, because the answer may follow. A
// deleted question fails during an upgrade, while the cluster cannot send it again.
func TestQuestion_ConsumedAndDeleted(t *testing.T) {
	for level, want := range map[uint32]hawser.Code{table.Level6: hawser.CodeRefused, table.Level7: hawser.CodeMessageGone} {
		c := newCrewMachine(t, level, "a", "b")
		q := c.question("a", "b")
		first := c.ask(q)
		c.save("b", []uint64{1})
		if err := errors.Join(first, c.ask(q)); err != nil || c.check(q) != hawser.CodeOK || c.traces(q) != 0 {
			t.Errorf("level %d: %s, %d copies, %v", level, c.check(q), c.traces(q), err)
		}
		if c.deleteAndUndelete("b"); c.check(q) != want {
			t.Errorf("level %d: %s after a delete", level, c.check(q))
		}
	}
}

// Claim: the messages of a fork, and of its fork, continue the numbers of the source.
func TestFork_MessageNumbers(t *testing.T) {
	c := newCrewMachine(t, fsm.MaxLevel, "a")
	c.save("a", nil, messagesTo("a", 3)...)
	c.must(&history.Fork{Agent: agentID("b"), Source: agentID("a"), Number: 1, Request: c.request(0)})
	c.must(&history.Fork{Agent: agentID("c"), Source: agentID("b"), Request: c.request(0)})
	c.save("a", nil, messagesTo("c", 1)...)
	if got := c.inbox("c"); len(got) != 1 || got[0].Number != 4 {
		t.Errorf("%+v", got)
	}
	checkArchive(t, c.m)
}
