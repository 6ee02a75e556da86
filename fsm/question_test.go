// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

// own claims an agent, and returns the fence and a function that ends the claim.
func (c *crewMachine) own(name string) (fence uint64, release func()) {
	c.t.Helper()
	lease := hawser.LeaseID{1, byte(len(c.entries))}
	c.must(&claim.OpenLease{Lease: lease, Instance: "worker", TTL: time.Hour})
	grant := c.must(&claim.Acquire{Resource: hawser.Resource{Kind: hawser.ResourceClaim, Name: agentID(name)}, Lease: lease}).Grant
	return grant.Token, func() { c.must(&claim.EndLease{Lease: lease}) }
}

// Claim: another owner continues a question's timeout, also after a restore. The owner that has started it,
// and any owner after a reported timeout, starts a new one. Each command takes one second.
func TestQuestion_Timeout(t *testing.T) {
	c := newCrewMachine(t, fsm.MaxLevel, askerName, bossName)
	q := c.question(askerName, bossName)
	q.Timeout = int64(time.Minute)
	release := func() {}
	takeOver := func() {
		release()
		q.Fence, release = c.own(askerName)
	}
	want := func(left time.Duration) {
		t.Helper()
		if got := c.must(q).Wait; got != left {
			t.Fatalf("%v are left, want %v", got, left)
		}
	}
	takeOver()
	c.must(&inbox.OpenSession{Namespace: "default", Session: q.ID.Session, Deadline: c.now + 20e9})
	want(time.Minute)
	want(time.Minute)
	former := *q
	takeOver()
	want(56 * time.Second)
	checkArchive(t, c.m)
	checkChain(t, c.entries)

	c.must(&former) // a late retry
	former.TimedOut = true
	if err := c.try(&former).Err; !errors.Is(err, hawser.ErrFenced) {
		t.Errorf("a former owner's report: %v", err)
	}
	want(53 * time.Second)
	c.now += int64(time.Minute)
	want(0)
	report := *q
	report.TimedOut = true
	c.must(&report)
	takeOver()
	want(time.Minute)
	if n := c.traces(q); n != 1 {
		t.Errorf("the question was delivered %d times", n)
	}
}

// Claim: an owner that saves while it waits gets its answer. Its next check opens the question again.
func TestQuestion_OutlastsSaveOfWaitingOwner(t *testing.T) {
	c := newCrewMachine(t, fsm.MaxLevel, askerName, bossName)
	q := c.question(askerName, bossName)
	q.Fence, _ = c.own(askerName)
	save := func() {
		s := c.nextSave(askerName)
		s.Fence = q.Fence
		c.must(s)
	}
	if err := c.ask(q); err != nil {
		t.Fatal(err)
	}
	save()
	if got := c.check(q); got != hawser.CodeMessageGone || len(waitingIn(c.m)) != 0 {
		t.Fatalf("after the save, the check gives %s, and %v wait", got, waitingIn(c.m))
	}
	if err := c.ask(q); err != nil || c.check(q) != hawser.CodeOK || len(waitingIn(c.m)) != 1 {
		t.Fatalf("after the second send, the check gives %s, and %v wait: %v", c.check(q), waitingIn(c.m), err)
	}
	checkChain(t, c.entries)
	save()
	c.handle(c.inbox(bossName)[0])
	if got := c.inbox(askerName); len(got) != 1 {
		t.Errorf("the asker has %v, want the answer", got)
	}
}

// Claim: a program may answer in a later save than the one that consumes the question.
func TestQuestion_DeferredAnswer(t *testing.T) {
	c := newCrewMachine(t, fsm.MaxLevel, askerName, bossName)
	c.save(askerName, nil, nonblocking(questionID(1)), nonblocking(questionID(2)))
	asked := c.inbox(bossName)
	c.save(bossName, []uint64{asked[0].Number, asked[1].Number})
	c.must(c.answer(asked[0], false))
	c.finish(askerName)
	c.must(c.answer(asked[1], false))
	if got := c.inbox(askerName); len(got) != 1 || !got[0].Answers(questionID(1)) {
		t.Errorf("the asker has %+v, want only the first answer", got)
	}
}

// Claim: full inboxes keep a question open, and stop neither a withdrawal nor an answer that is dropped.
// Withdrawn questions do not hide a later one.
func TestQuestion_FullInboxes(t *testing.T) {
	testutil.Medium(t)
	c := newCrewMachine(t, fsm.MaxLevel, askerName, bossName)
	for range hawser.MaxInbox/hawser.MaxEmitted - 1 {
		c.save(askerName, nil, slices.Repeat([]inbox.Emission{nonblocking(questionID(1))}, hawser.MaxEmitted)...)
	}
	c.finish(askerName)
	c.save(askerName, nil, slices.Repeat([]inbox.Emission{nonblocking(questionID(2))}, hawser.MaxEmitted)...)
	for range hawser.MaxInbox / hawser.MaxEmitted {
		c.save(bossName, nil, slices.Repeat([]inbox.Emission{{Agent: agentID(askerName)}}, hawser.MaxEmitted)...)
	}
	q := c.inbox(bossName)[hawser.MaxInbox-hawser.MaxEmitted]
	answer := func() error {
		s := c.answer(q, false)
		s.Consume = []uint64{q.Number}
		return c.try(s).Err
	}
	if err := answer(); !errors.Is(err, hawser.ErrOverloaded) || !slices.Contains(waitingIn(c.m), q.Number) {
		t.Fatalf("the answer to a full inbox: %v, and %v wait", err, waitingIn(c.m))
	}
	c.save(askerName, nil, withdrawal(questionID(2)))
	if err := answer(); err != nil || len(waitingIn(c.m)) != 0 {
		t.Errorf("the answer to a withdrawn question: %v, and %v wait", err, waitingIn(c.m))
	}
}

// Claim: a question leaves the list with its temporary asker, while its asker is deleted, and when its
// recipient finishes. Another agent, even a fork, cannot withdraw it.
func TestQuestion_LeavesTheList(t *testing.T) {
	c := newCrewMachine(t, fsm.MaxLevel, askerName, bossName)
	want := func(when string, n int) {
		t.Helper()
		if got := waitingIn(c.m); len(got) != n {
			t.Fatalf("%s, the messages %v wait, want %d", when, got, n)
		}
	}
	q := c.question("questions/"+questionID(1), bossName)
	var release func()
	q.Fence, release = c.own(q.From)
	if err := c.ask(q); err != nil {
		t.Fatal(err)
	}
	want("while a program waits", 1)
	release()
	want("after the program has left", 0)

	c.save(askerName, nil, nonblocking(questionID(1)))
	c.must(&history.Fork{Agent: agentID("fork"), Request: c.request(0), Source: agentID(askerName)})
	c.save("fork", nil, withdrawal(questionID(1)))
	c.finish("fork")
	want("after the end of a fork", 1)
	c.must(&history.Delete{Agent: agentID(askerName), Request: c.request(c.head(askerName).Number), Keep: true})
	want("after the delete", 0)
	c.must(&history.Undelete{Agent: agentID(askerName)})
	want("after the undelete", 1)
	c.finish(bossName)
	want("after the recipient's finish", 0)
}

// Claim: below level 11, no question is withdrawn, and the new labels have no effect. The upgrade withdraws
// the questions that were given up before it.
func TestQuestion_BelowLevel11(t *testing.T) {
	c := newCrewMachine(t, table.Level10, askerName, bossName)
	if err := c.ask(c.question(askerName, bossName)); err != nil {
		t.Fatal(err)
	}
	c.save(askerName, nil, withdrawal(questionID(1)))
	if got := c.inbox(bossName); len(got) != 2 || len(waitingIn(c.m)) != 1 {
		t.Fatalf("the inbox has %+v, and %v wait", got, waitingIn(c.m))
	}
	c.must(&queue.Serve{Prefix: agentID(bossName)})
	if got := waitingIn(c.m); len(got) != 1 {
		t.Fatalf("%v wait for a served agent, want the question", got)
	}
	c.finish(bossName)
	if got := waitingIn(c.m); len(got) != 1 {
		t.Fatalf("%v wait for a finished agent, want the question", got)
	}
	c.save(bossName, nil)
	c.must(&fsm.RaiseLevel{Level: table.Level11})
	if got := c.inbox(bossName)[0].Withdrawn(); got == "" {
		t.Error("after the upgrade, the question is not withdrawn")
	}
	if got := waitingIn(c.m); len(got) != 0 {
		t.Errorf("after the upgrade, %v wait", got)
	}
}

// Claim: a question to a served agent waits for a person only if a message does not make the agent due.
func TestQuestion_ServedRecipient(t *testing.T) {
	c := newCrewMachine(t, fsm.MaxLevel, askerName, bossName)
	want := func(when string, n int) {
		t.Helper()
		if got := waitingIn(c.m); len(got) != n {
			t.Errorf("%s, the messages %v wait, want %d", when, got, n)
		}
		v := must(c.m.View())
		defer v.Close()
		if got := must(alert.Find(v.Tx(), agentID(bossName), table.Unix(c.now))).Due; len(got) != n {
			t.Errorf("%s, the signals %v are due, want %d", when, got, n)
		}
	}
	c.save(askerName, nil, nonblocking(questionID(1)))
	want("before the prefix is served", 1)
	c.must(&queue.Serve{Prefix: agentID(bossName)})
	want("while the agent is due", 0)
	deaf := c.nextSave(bossName)
	deaf.Labels = map[string]string{hawser.LabelListen: "false"}
	c.must(deaf)
	want("while the agent does not listen", 1)
}
