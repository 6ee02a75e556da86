// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

var oneMessage = inbox.Space{Messages: 1}

// newWaitTester returns a tester whose served agent "chat/a" has two versions and a message, and waits for "hub".
func newWaitTester(t *testing.T) *queueTester {
	t.Helper()
	q := newQueueTester(t, table.Level11)
	q.do(&queue.Serve{Prefix: agentID("chat"), Votes: true})
	q.do(q.saving("chat/a"))
	q.do(q.saving("chat/a"))
	q.do(q.sending("chat/a"))
	q.giveUp("chat/a", "hub")
	return q
}

// giveUp claims the only due agent, and gives its step up for a recipient.
func (q *queueTester) giveUp(name, recipient string) {
	q.t.Helper()
	due := q.wantClaims(q.claiming("chat", 2, ""), name).Due[0]
	q.do(&queue.AwaitInbox{Agent: due.Agent, Fence: due.Token, Recipient: recipient, Need: oneMessage, Delay: time.Minute})
	q.do(&claim.EndLease{Lease: due.Lease})
}

// awaited returns the recipient with which an agent is listed as waiting, or "".
func (q *queueTester) awaited(name string) (recipient string) {
	q.see(func(v *fsm.View) error {
		items, _, err := v.Waiting(hawser.DefaultNamespace, name, "", 100)
		for _, w := range items {
			if w.Kind == hawser.WaitingInbox {
				recipient = w.ID
			}
		}
		return err
	})
	return recipient
}

// checkInboxWaits checks that the lists of senders match the waits of the agents, and that those form no cycle.
func checkInboxWaits(tx *table.Tx, names []string) error {
	x := queue.Index{Tx: tx}
	want, got := map[string]string{}, map[string]string{}
	for _, name := range names {
		a, err := tx.Agent(agentID(name))
		if err != nil {
			return err
		}
		wait, err := x.InboxWaitOf(a)
		if err != nil {
			return err
		}
		if !wait.IsZero() {
			want[name] = wait.Recipient
		}
	}
	recipients, err := x.AwaitedInboxes()
	if err != nil {
		return err
	}
	for _, recipient := range recipients {
		senders, err := x.SendersWithin(recipient, inbox.Space{Messages: hawser.MaxInbox})
		if err != nil {
			return err
		}
		for _, s := range senders {
			got[s.ID.Name] += recipient.Name
		}
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("the lists of senders contain %v, want %v", got, want)
	}
	for name := range want {
		for range names {
			name = want[name]
		}
		if name != "" {
			return fmt.Errorf("the waits %v form a cycle", want)
		}
	}
	return nil
}

// Claim: neither time, a message nor a commit ends a wait. The agent votes, and has no failure afterwards.
func TestInboxWait_LastsUntilTheAgentIsWoken(t *testing.T) {
	q := newWaitTester(t)
	q.stamp += int64(time.Hour)
	q.do(q.sending("chat/a"))
	q.voteOnDemand(q.do(q.beginning("chat/a")).Txn.ID, "chat/a")
	q.wantClaims(q.claiming("chat", 1, ""))
	if got := q.awaited("chat/a"); got != "hub" {
		t.Errorf("the agent is listed as waiting for %q, want hub", got)
	}

	id := q.do(q.beginning("chat/a")).Txn.ID
	vote := q.wantClaims(q.claiming("chat", 1, hawser.TopicVotes), "chat/a").Due[0]
	q.do(&queue.WakeSenders{Agents: []hawser.AgentID{vote.Agent}})
	q.do(q.voting(id, "chat/a"))
	q.do(&claim.EndLease{Lease: vote.Lease})
	if got := q.wantClaims(q.claiming("chat", 1, ""), "chat/a").Due[0].Failures; got != 0 {
		t.Errorf("got %d failures, want 0", got)
	}
}

// Claim: an agent gets a step again if that step may differ from the one that was given up, or after a restore.
func TestInboxWait_EndsWithItsStep(t *testing.T) {
	id := agentID("chat/a")
	for name, end := range map[string]func(*queueTester){
		"save": func(q *queueTester) {
			s := q.saving(id.Name)
			s.Force = true
			q.do(s)
		},
		"rollback": func(q *queueTester) {
			a, _ := q.agent(id.Name)
			q.do(&history.Rollback{Agent: id, Request: q.request(id.Name), Number: a.Live - 1, Force: true})
		},
		"dropped message": func(q *queueTester) {
			q.do(q.sending(id.Name))
			q.do(&inbox.DropMessage{Agent: id, Number: q.messages(id.Name)[0]})
		},
		"restore": func(q *queueTester) {
			q.importer = restore(q.t, q.m)
			q.do(&queue.Serve{Prefix: agentID("chat")})
			q.backfill()
		},
	} {
		t.Run(name, func(t *testing.T) {
			q := newWaitTester(t)
			end(q)
			q.see(func(v *fsm.View) error { return checkInboxWaits(v.Tx(), []string{id.Name}) })
			q.wantClaims(q.claiming("chat", 1, ""), id.Name)
		})
	}
}

// Claim: a chain of waits stays, but a wait that would close a cycle ends the other waits of that cycle.
func TestInboxWait_FormsNoCycle(t *testing.T) {
	q := newWaitTester(t)
	for _, wait := range [][2]string{{"chat/b", "chat/c"}, {"chat/c", "chat/d"}, {"chat/e", "chat/c"}, {"chat/d", "chat/b"}} {
		q.do(q.saving(wait[0], "hawser.wake=0"))
		q.giveUp(wait[0], wait[1])
	}
	q.wantClaims(q.claiming("chat", 5, ""), "chat/b", "chat/c")
	q.stamp += int64(time.Minute)
	if got := q.wantClaims(q.claiming("chat", 5, ""), "chat/d").Due[0].Failures; got != 0 {
		t.Errorf("got %d failures, want 0", got)
	}
}
