// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
)

// openLease opens a lease, and returns it with the labels of an agent that runs under it.
func (q *queueTester) openLease() (hawser.LeaseID, []string) {
	lease := q.newLease()
	q.do(&claim.OpenLease{Lease: lease, Instance: "server", TTL: time.Minute})
	return lease, []string{"hawser.queue=chat", "hawser.lease=" + hex.EncodeToString(lease[:])}
}

func (q *queueTester) wantCrashes(want int) {
	q.t.Helper()
	q.see(func(v *fsm.View) error {
		found, _, err := v.Waiting(hawser.DefaultNamespace, "", "", 10_000)
		if len(found) != want || want > 0 && found[0].Kind != hawser.WaitingCrash {
			q.t.Errorf("got the waiting items %+v, want %d crashes", found, want)
		}
		return err
	})
}

// An agent whose label names a lease becomes due once that lease has ended. Claiming the agent then
// does not fence other writers, and a rollback takes the agent out of the queue.
func TestQueues_LeaseLabel(t *testing.T) {
	q := newQueueTester(t, table.Level4)
	lease, labels := q.openLease()
	q.do(q.saving("chat/crashes", labels...))
	q.do(q.saving("chat/finishes", labels...))
	q.do(q.saving("chat/finishes"))
	q.wantClaims(q.claiming("chat", 2, ""))
	q.wantCrashes(0)

	q.do(&claim.EndLease{Lease: lease, Term: 1})
	q.wantCrashes(1)
	due := q.wantClaims(q.claiming("chat", 2, ""), "chat/crashes").Due[0]
	if a, _ := q.agent("chat/crashes"); a.Fenced || due.Reason != hawser.DueExpired {
		t.Errorf("after the grant: fenced is %v, and the reason is %s", a.Fenced, due.Reason)
	}
	q.wantCrashes(0)
	q.do(&claim.EndLease{Lease: due.Lease, Term: 1})
	q.wantCrashes(1)
	q.do(&history.Rollback{Agent: agentID("chat/crashes"), Request: q.request("chat/crashes"), Number: 1})
	q.wantCrashes(0)
	q.wantClaims(q.claiming("chat", 2, ""))
}

// One EndLease command makes only a bounded number of the agents that are labelled with the lease
// due. Repeating the command handles the rest.
func TestQueues_LeaseLabelOnManyAgents(t *testing.T) {
	const agents = 450
	q := newQueueTester(t, table.Level4)
	lease, labels := q.openLease()
	for i := range agents {
		q.do(q.saving(fmt.Sprint("chat/", i), labels...))
	}
	if !q.do(&claim.EndLease{Lease: lease, Term: 1}).More || q.do(&claim.EndLease{Lease: lease}).More {
		t.Fatal("the lease did not end in two commands")
	}
	claimed := 0
	for range agents/64 + 1 {
		claimed += len(q.do(q.claiming("chat", 64, "")).Due)
	}
	if claimed != agents {
		t.Errorf("claimed %d agents, want %d", claimed, agents)
	}
}

// A save can end a lease, which makes the agents labelled with that lease due. If there are too
// many for one command, the save's result reports that more remain.
func TestQueues_LeaseLabelEndedBySave(t *testing.T) {
	q := newQueueTester(t, table.Level4)
	crashed, labels := q.openLease()
	q.do(q.saving("chat/owned", labels...))
	q.do(&claim.EndLease{Lease: crashed})
	due := q.wantClaims(q.claiming("chat", 1, ""), "chat/owned").Due[0]
	for i := range 450 {
		q.do(q.saving(fmt.Sprint("chat/", i), "hawser.queue=chat", "hawser.lease="+hex.EncodeToString(due.Lease[:])))
	}
	save := q.saving("chat/owned")
	save.Fence, save.EndLease = due.Token, due.Lease
	if !q.do(save).More || q.do(&claim.EndLease{Lease: due.Lease}).More {
		t.Error("the lease did not end in two commands")
	}
}
