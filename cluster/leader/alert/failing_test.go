// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/twophase"
)

const stepFails = "chat/a agent-crashed: its step repeatedly fails or leaves a message unread; the workers' logs give the reason"

// attempt claims the only due agent of a prefix, calls work, and releases the agent. If the attempt
// fails, it first postpones the agent for a second.
func (l *testLeader) attempt(prefix, topic string, fails bool, work func()) {
	l.t.Helper()
	var lease hawser.LeaseID
	binary.BigEndian.PutUint64(lease[:], l.index)
	l.now = l.now.Add(time.Second)
	due := l.apply(&queue.Claim{Prefix: named(prefix), Topics: []queue.Topic{{Name: topic}}, Leases: []hawser.LeaseID{lease}, Instance: "worker", TTL: time.Hour}).Due
	if len(due) != 1 {
		l.t.Fatalf("claimed %+v, want one agent", due)
	}
	l.fences[due[0].Agent.Name] = due[0].Token
	if work != nil {
		work()
	}
	if fails {
		l.apply(&queue.Postpone{Agent: due[0].Agent, Fence: due[0].Token, Delay: time.Second})
	}
	l.apply(&claim.EndLease{Lease: lease})
}

func (l *testLeader) fail(prefix, topic string, times int) {
	l.t.Helper()
	for range times {
		l.attempt(prefix, topic, true, nil)
	}
}

func (l *testLeader) wantFailing(want int) {
	l.t.Helper()
	l.view(func(v *fsm.View) error {
		found, _, err := v.Waiting(hawser.DefaultNamespace, "", "", 10)
		if len(found) != want || want > 0 && (found[0].Kind != hawser.WaitingCrash || found[0].Number != 0) {
			l.t.Errorf("got the waiting items %+v, want %d failing agents", found, want)
		}
		return err
	})
}

// A served agent that keeps failing is listed first, and raises one signal later. A successful step
// ends both.
func TestFinder_FailingStep(t *testing.T) {
	l := newTestLeader(t)
	l.apply(&queue.Serve{Prefix: named("chat")})
	l.save("chat/a", "hawser.wake=0")
	l.fail("chat", "", 2)
	l.wantFailing(0)
	l.fail("chat", "", 4)
	l.wantFailing(1)
	l.after(0, 0)
	l.fail("chat", "", 1)
	l.after(0, 1, stepFails)
	l.attempt("chat", "", true, func() { l.after(alert.Poll, 1) })
	l.elect()
	l.after(0, 1)
	l.attempt("chat", "", false, func() { l.save("chat/a") })
	l.wantFailing(0)
	l.after(0, 0)
}

// An agent whose vote claims keep failing raises a signal too. A successful vote claim ends it.
func TestFinder_FailingVotes(t *testing.T) {
	l := newTestLeader(t)
	l.apply(&queue.Serve{Prefix: named("chat"), Votes: true})
	l.save("chat/a")
	l.apply(&twophase.BeginTxn{
		ID: hawser.TxnID{Namespace: hawser.DefaultNamespace, ID: "t"}, Deadline: l.now.Add(time.Minute).UnixNano(),
		Participants: []twophase.TxnTask{{Agent: named("chat/a")}},
	})
	l.fail("chat", hawser.TopicVotes, 6)
	l.after(0, 0)
	l.fail("chat", hawser.TopicVotes, 1)
	l.after(0, 1, "chat/a agent-crashed: it repeatedly fails to vote, commit or roll back; the workers' logs give the reason")
	l.attempt("chat", hawser.TopicVotes, false, nil)
	l.after(0, 0)
}

// Attempts that save before they fail count too, and keep one signal open.
func TestFinder_StepFailsAfterSave(t *testing.T) {
	l := newTestLeader(t)
	l.apply(&queue.Serve{Prefix: named("chat")})
	l.save("chat/a", "hawser.wake=0")
	l.attempt("chat", "", true, func() { l.save("chat/a", "hawser.wake=0", "hawser.retries=7") })
	l.after(0, 1, stepFails)
	l.attempt("chat", "", true, func() {
		l.save("chat/a", "hawser.wake=0", "hawser.retries=8")
		l.after(alert.Poll, 1)
	})
	l.after(0, 1)
	l.wantFailing(1)
}

// The failures end without a save if the work is gone, as after a dropped message.
func TestFinder_FailingWorkIsGone(t *testing.T) {
	l := newTestLeader(t)
	l.apply(&queue.Serve{Prefix: named("chat")})
	l.save("chat/a", "hawser.wake=0")
	l.attempt("chat", "", true, func() { l.save("chat/a", "hawser.wake=1900000000000") })
	l.fail("chat", "", 6)
	l.after(0, 1, stepFails)
	l.attempt("chat", "", false, nil)
	l.wantFailing(0)
	l.after(0, 0)
}

// A run is reported later than a served agent, because workers return runs during a deploy. A job is
// never reported, because its followers postpone it while it runs.
func TestFinder_ReturnedRunsAndJobs(t *testing.T) {
	l := newTestLeader(t)
	l.hold(hawser.ResourceLock, "runs/workflows/v3:shop:order")
	l.save("runs/a", "run=open", "workflow=v3:shop:order")
	l.fail("runs", "v3:shop:order", 24)
	l.wantFailing(0)
	l.fail("runs", "v3:shop:order", 1)
	l.after(0, 1, "runs/a agent-crashed: workers keep returning it to its queue; their logs give the reason")

	l.apply(&queue.Serve{Prefix: named("jobs"), WakeLabel: "due"})
	l.save("jobs/a", "due=0")
	l.fail("jobs", "", 30)
	l.after(0, 1)
	l.wantFailing(1)
}

// A step's error is listed, but no signal quotes it.
func TestFinder_SignalOmitsStepError(t *testing.T) {
	l := newTestLeader(t)
	l.apply(&queue.Serve{Prefix: named("chat")})
	l.save("chat/a", "hawser.wake=0")
	for range 7 {
		l.attempt("chat", "", true, func() {
			l.apply(&claim.ReportStepError{Agent: named("chat/a"), Fence: l.fences["chat/a"], Text: "Anna's account is frozen"})
		})
	}
	l.wantFailing(1)
	l.after(0, 1, stepFails)
}
