// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

var oneAtATime = []string{"hawser.queue=chat", "hawser.wake=0", "hawser.limit=k", "hawser.concurrency=1"}

// lose replaces the machine by one that is restored from its archive, and not indexed yet.
func (q *queueTester) lose() { q.importer = restore(q.t, q.m) }

// acquire claims an agent by name, for an identity.
func (q *queueTester) acquire(name, owner string) hawser.LeaseID {
	q.t.Helper()
	lease := q.newLease()
	q.do(&claim.OpenLease{Lease: lease, Instance: "owner", TTL: time.Minute, Owner: owner})
	q.do(&claim.Acquire{Resource: claim.Of(agentID(name)), Lease: lease})
	return lease
}

// wantOnlyLimited checks that the only queue has n limited agents, and reports no backlog.
func (q *queueTester) wantOnlyLimited(n uint64) {
	q.t.Helper()
	q.see(func(v *fsm.View) error {
		x := queue.Index{Tx: v.Tx()}
		queues, err := x.Stats("", "", table.Unix(q.stamp))
		if err != nil || len(queues) != 1 || queues[0].Limited != n || queues[0].Due != 0 || queues[0].OldestWait != 0 {
			return fmt.Errorf("the queues are %+v, want %d limited agents (error: %w)", queues, n, err)
		}
		overdue, err := x.Overdue(table.Unix(q.stamp), 10)
		if len(overdue) > 0 {
			q.t.Errorf("overdue: %+v", overdue)
		}
		return err
	})
}

// An owner that returns during the grace period keeps its slot, even before the index is rebuilt.
// Agents without a limit do not wait.
func TestQueues_OwnerKeepsItsSlotAfterARestore(t *testing.T) {
	q := newQueueTester(t, table.Level5)
	q.do(q.saving("chat/z", oneAtATime...))
	q.wantClaims(q.claiming("chat", 1, ""), "chat/z")
	q.do(q.saving("chat/b", oneAtATime...))
	q.lose()
	q.do(q.saving("chat/b", oneAtATime...))
	q.wantOnlyLimited(1)
	q.do(q.saving("chat/free", "hawser.queue=chat", "hawser.wake=0"))
	q.wantClaims(q.claiming("chat", 3, ""), "chat/free")

	q.stamp += int64(queue.RestoreGrace) - 1
	q.wantClaims(q.claiming("chat", 3, ""))
	lease := q.acquire("chat/z", "")
	q.stamp++
	q.wantClaims(q.claiming("chat", 3, ""))
	q.do(q.saving("chat/z"))
	q.do(&claim.EndLease{Lease: lease})
	q.wantClaims(q.claiming("chat", 3, ""), "chat/b")
}

// The grace period starts again when the cluster continues the lost one, but not with a retry of
// that command.
func TestQueues_GraceRestartsWhenClientsSwitch(t *testing.T) {
	q := newQueueTester(t, table.Level5)
	q.do(q.saving("chat/a", oneAtATime...))
	q.lose()
	q.backfill()
	q.stamp += int64(time.Hour)
	q.do(&fsm.Continue{Cluster: [16]byte{8}})
	q.wantOnlyLimited(1)
	q.wantClaims(q.claiming("chat", 1, ""))
	q.stamp += int64(queue.RestoreGrace) - 1
	q.do(&fsm.Continue{Cluster: [16]byte{8}})
	q.wantClaims(q.claiming("chat", 1, ""))
	q.stamp++
	q.wantClaims(q.claiming("chat", 1, ""), "chat/a")
}

// A rate waits one interval after a restore, even if no archived agent shows the last start. Level
// 4 keeps its rule, and forgets the rate.
func TestQueues_RateHoldsAfterARestore(t *testing.T) {
	for level, wait := range map[uint32]time.Duration{table.Level4: 0, table.Level5: time.Hour} {
		q := newQueueTester(t, level)
		hourly := []string{"hawser.queue=chat", "hawser.wake=0", "hawser.limit=k", "hawser.rate=1/3600000"}
		q.do(q.saving("chat/a", hourly...))
		q.wantClaims(q.claiming("chat", 1, ""), "chat/a")
		q.do(q.saving("chat/a"))
		q.lose()
		q.backfill()
		q.do(q.saving("chat/b", hourly...))
		if wait > 0 {
			q.stamp += int64(wait) - 1
			q.wantClaims(q.claiming("chat", 1, ""))
			q.wantOnlyLimited(1)
			q.stamp++
		}
		q.wantClaims(q.claiming("chat", 1, ""), "chat/b")
	}
}

// If a prefix is served again only after the grace period, its limits wait until the backfill has
// counted the owners that have returned.
func TestQueues_LimitWaitsForTheBackfillOfAServedPrefix(t *testing.T) {
	q := newQueueTester(t, table.Level5)
	q.do(q.saving("chat/z", oneAtATime[1:]...))
	q.lose()
	q.backfill()
	lease := q.acquire("chat/z", "")
	q.stamp += int64(queue.RestoreGrace)
	q.do(&queue.Serve{Prefix: agentID("chat")})
	q.do(q.saving("chat/a", oneAtATime[1:]...))
	q.stamp += int64(5 * time.Second)
	q.wantClaims(q.claiming("chat", 1, ""))
	q.backfill()
	q.wantOnlyLimited(1)
	q.do(q.saving("chat/z"))
	q.do(&claim.EndLease{Lease: lease})
	q.wantClaims(q.claiming("chat", 1, ""), "chat/a")
}
