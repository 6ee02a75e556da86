// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

var hub = hawser.AgentID{Namespace: chat.Namespace, Name: "hub"}

// hubLeader is a leader whose agents "chat/0", "chat/1" and so on wait for the full inbox of hub.
type hubLeader struct {
	*testLeader
	consumed uint64
}

func emptySave(id hawser.AgentID) *history.Save {
	return &history.Save{Agent: id, SHA256: sha256.Sum256(nil), Content: record.EncodeKeyframe(nil), Force: true}
}

// startHub creates one sender for each number of messages in needs.
func startHub(t *testing.T, needs ...uint64) *hubLeader {
	t.Helper()
	l := &hubLeader{testLeader: startLeader(t)}
	for i := range hawser.MaxInbox / hawser.MaxEmitted {
		s := emptySave(hawser.AgentID{Namespace: hub.Namespace, Name: fmt.Sprint("filler/", i)})
		s.Emit = slices.Repeat([]inbox.Emission{{Agent: hub, Create: true}}, hawser.MaxEmitted)
		l.apply(s)
	}
	for i, need := range needs {
		name := fmt.Sprint("chat/", i)
		l.save(name, 0)
		due := l.wantDue(name)[0]
		l.apply(&queue.AwaitInbox{Agent: due.Agent, Fence: due.Token, Recipient: hub.Name, Need: inbox.Space{Messages: need}})
		l.apply(&claim.EndLease{Lease: due.Lease})
	}
	return l
}

// wantDue lets the Dispatcher act, and then claims all due agents.
func (l *hubLeader) wantDue(want ...string) []table.DueClaim {
	l.t.Helper()
	time.Sleep(10 * minWakePause)
	c := l.request().Claim
	for range len(want) {
		c.Leases = append(c.Leases, hawser.NewLeaseID())
	}
	res, err := l.submit(l.t.Context(), &c)
	if err != nil {
		l.t.Fatal(err)
	}
	var got []string
	for _, due := range res.Due {
		got = append(got, due.Agent.Name)
	}
	if !slices.Equal(got, want) {
		l.t.Fatalf("%v are due, want %v", got, want)
	}
	return res.Due
}

func (l *hubLeader) consume(n int) {
	for range n {
		l.consumed++
		l.apply(&inbox.DropMessage{Agent: hub, Number: l.consumed})
	}
}

// finish saves a step that sends the given number of messages, and releases its agent.
func (l *hubLeader) finish(due table.DueClaim, messages int) {
	s := emptySave(due.Agent)
	s.Force, s.Fence, s.Request = false, due.Token, history.Request{Nonce: hawser.NewNonce(), Seen: due.Seen}
	s.Emit = slices.Repeat([]inbox.Emission{{Agent: hub}}, messages)
	l.apply(s)
	l.apply(&claim.EndLease{Lease: due.Lease})
}

// Claim: room wakes only the oldest senders that fit. A sender that no longer sends passes its room on.
func TestSenders_AreWokenAsTheyFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startHub(t, 5, 1, 1, 1, 1)
		time.Sleep(time.Minute)
		l.wantDue()
		l.consume(2)
		due := l.wantDue("chat/1", "chat/2")
		l.finish(due[0], 1)
		l.wantDue()
		l.finish(due[1], 0)
		l.finish(l.wantDue("chat/3")[0], 1)
		time.Sleep(time.Minute)
		l.wantDue()

		l.apply(&history.Delete{Agent: hub, Request: history.Request{Nonce: hawser.NewNonce(), Seen: 1}})
		l.wantDue("chat/0", "chat/4")
		views := l.views.Load()
		l.save("chat/other", time.Hour)
		time.Sleep(time.Minute)
		if n := l.views.Load() - views; n != 0 {
			t.Errorf("the Dispatcher has read the state %d times although no agent waits", n)
		}
	})
}

// Claim: a woken sender that does not finish its step strands no other sender.
func TestSenders_LoseTheirRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startHub(t, 1, 1, 1)
		l.consume(1)
		l.wantDue("chat/0")
		time.Sleep(reservationTimeout - time.Second)
		l.wantDue()
		time.Sleep(reservationTimeout / 2)
		l.wantDue("chat/1")
	})
}
