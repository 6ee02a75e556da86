// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Leases is a workload in which clients own agents for many TTLs, which requires renewals, while
// other clients wait. Under faults, some owners die and others pause for almost a TTL.
type Leases struct{ recorder *history.Recorder }

const (
	leased = 3
	// maxHoldTime is the max time for which a client owns an agent.
	maxHoldTime = 10 * time.Second
)

// Name implements Workload.
func (*Leases) Name() string { return "leases" }

// Prepare implements Workload.
func (*Leases) Prepare(context.Context, *client.Client) error { return nil }

// Run implements Workload.
func (l *Leases) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		l.hold(ctx, id, conn.Agent(nameIn(l, rng.IntN(leased))), rng)
		pause(ctx, rng, 100*time.Millisecond)
	}
}

// hold owns an agent for a random time, or until the claim is lost.
func (l *Leases) hold(ctx context.Context, id int, a *client.Agent, rng *rand.Rand) {
	ttl := hawser.MinTTL + time.Duration(rng.Int64N(int64(2*time.Second)))
	claim, err := a.Claim(ctx, client.TTL(ttl))
	if err != nil {
		return
	}
	name, r, epoch := a.ID().Name, l.recorder, epochOf(claim)
	end := own(ctx, r, id, name, claim)
	for until := r.Now() + time.Duration(rng.Int64N(int64(maxHoldTime))); r.Now() < until && claim.Err() == nil && ctx.Err() == nil; {
		overwrite(ctx, r, history.Op{Client: id, Agent: name, Epoch: epoch}, claim)
		pause(ctx, rng, 400*time.Millisecond)
	}
	end()                   // record the end before another client can own the agent
	_ = release(ctx, claim) // on failure, the claim expires with its TTL
}

// Check implements Workload. The runner checks lease expiry for all workloads together.
func (*Leases) Check(ops []history.Op, final check.Final) []check.Verdict {
	return []check.Verdict{check.Fencing(ops, final), check.Versions(ops, final)}
}
