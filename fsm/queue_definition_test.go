// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

const oneSlot, hourly = "hawser.concurrency=1", "hawser.rate=1/3600000"

// define makes an agent due under the limit key "k" with a definition.
func (q *queueTester) define(name, definition string, bounds ...string) {
	q.t.Helper()
	q.stamp += 1000
	q.do(q.saving(name, append(bounds, "hawser.queue=jobs", "hawser.wake=0", "hawser.limit=k", "hawser.limit-definition="+definition)...))
}

// claimingAs returns the claim of a worker with the definition "new", beside workers with the others.
func (q *queueTester) claimingAs(others ...string) *queue.Claim {
	c := q.claiming("jobs", 4)
	c.Topics = []queue.Topic{{Definition: "new", Others: others}}
	return c
}

func (q *queueTester) admit(name, rate string) fsm.Result {
	q.t.Helper()
	return q.do(&queue.Admit{Agent: agentID(name), Prefix: "jobs", Fence: q.fence(name), Rate: rate})
}

// Claim: a worker gets a backlog with an outdated limit at once, also if it was queued at level 4. The
// claims take neither a slot nor a start until they are admitted.
func TestQueues_OutdatedLimit(t *testing.T) {
	q := newQueueTester(t, table.Level4)
	for _, name := range []string{"jobs/a", "jobs/b", "jobs/c"} {
		q.define(name, "old", oneSlot)
	}
	q.wantClaims(q.claiming("jobs", 4, ""), "jobs/a")
	q.do(&fsm.RaiseLevel{Level: table.Level5})
	q.backfill()
	q.wantClaims(q.claimingAs("old"))
	c := q.claimingAs()
	for range 2 {
		if due := q.wantClaims(c, "jobs/b", "jobs/c").Due[1]; due.Admission != hawser.LimitOutdated {
			t.Errorf("got %+v", due)
		}
	}
	q.define("jobs/b", "new", "hawser.concurrency=2", hourly)
	q.define("jobs/c", "new", "hawser.concurrency=2")
	if b, c := q.admit("jobs/b", "").Admitted, q.admit("jobs/c", "").Admitted; !b || c {
		t.Errorf("with one free slot, the admissions are %v and %v", b, c)
	}
	q.define("jobs/d", "new", hourly)
	q.wantClaims(q.claimingAs())
	fsm.CheckStore(t, q.m)
}

// Claim: a further start is reserved at most a second ahead, and delays the waiting agents.
func TestQueues_FurtherStarts(t *testing.T) {
	q := newQueueTester(t, table.Level5)
	q.define("jobs/a", "new", "hawser.rate=1/600")
	q.define("jobs/b", "new", "hawser.rate=1/600")
	q.wantClaims(q.claimingAs(), "jobs/a")
	for _, wait := range []time.Duration{600 * time.Millisecond, 1200 * time.Millisecond, 1200 * time.Millisecond} {
		if res := q.admit("jobs/a", "1/600"); res.Wait != wait || res.Admitted != (wait < time.Second) {
			t.Errorf("admitted is %v after %s, want a wait of %s", res.Admitted, res.Wait, wait)
		}
	}
	q.stamp += int64(1199 * time.Millisecond)
	q.wantClaims(q.claimingAs())
	q.stamp += int64(time.Millisecond)
	q.wantClaims(q.claimingAs(), "jobs/b")

	a, fence := agentID("jobs/a"), q.fence("jobs/a")
	for c, want := range map[queue.Admit]error{
		{Agent: a, Prefix: "jobs/a", Fence: fence}:            hawser.ErrNotFound,
		{Agent: a, Prefix: "jobs", Fence: fence + 1}:          hawser.ErrFenced,
		{Agent: a, Prefix: "jobs", Fence: fence, Rate: "0/1"}: hawser.ErrInvalid,
	} {
		if err := q.try(&c).Err; !errors.Is(err, want) {
			t.Errorf("%+v: got %v, want %v", c, err, want)
		}
	}
}

// Claim: an agent that needs only a slot does not wait behind an agent that waits for the rate.
func TestQueues_SlotBeforeStart(t *testing.T) {
	q := newQueueTester(t, table.Level5)
	q.define("jobs/a", "new", oneSlot, hourly)
	q.define("jobs/b", "new", oneSlot, hourly)
	due := q.wantClaims(q.claimingAs(), "jobs/a").Due[0]
	q.define("jobs/a", "new", oneSlot)
	q.do(&claim.EndLease{Lease: due.Lease})
	q.wantClaims(q.claimingAs(), "jobs/a")
}

// Claim: a claim that names an agent gets only that agent, and only within its limit.
func TestQueues_NamedAgent(t *testing.T) {
	q := newQueueTester(t, table.Level5)
	q.define("jobs/a", "new", oneSlot)
	q.define("jobs/b", "new", oneSlot)
	naming := func(name string) *queue.Claim {
		c := q.claimingAs()
		c.Agent = name
		return c
	}
	due := q.wantClaims(naming("jobs/b"), "jobs/b").Due[0]
	for _, name := range []string{"jobs/a", "jobs/b", "jobs/missing"} {
		q.wantClaims(naming(name))
	}
	q.do(&claim.EndLease{Lease: due.Lease})
	q.wantClaims(naming("jobs/a"), "jobs/a")
}
