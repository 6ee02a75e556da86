// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/httpclient"
)

// Claims is a workload in which clients take turns owning agents and saving them. Owners and other
// clients also hand claims over to waiters, and unclaim agents and then save without a claim.
type Claims struct{ recorder *history.Recorder }

// claimed is the number of agents for which the workload's clients compete.
const claimed = 2

// Name implements Workload.
func (*Claims) Name() string { return "claims" }

// Prepare implements Workload.
func (*Claims) Prepare(context.Context, *client.Client) error { return nil }

// Run implements Workload.
func (c *Claims) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		a := conn.Agent(nameIn(c, rng.IntN(claimed)))
		if rng.IntN(3) == 0 {
			c.take(ctx, id, a, rng)
		} else {
			c.hold(ctx, id, a, rng)
		}
		pause(ctx, rng, 200*time.Millisecond)
	}
}

// hold owns an agent for a while, or until the claim is lost.
func (c *Claims) hold(ctx context.Context, id int, a *client.Agent, rng *rand.Rand) {
	claim, err := a.Claim(ctx, client.TTL(time.Second))
	if err != nil {
		return
	}
	name, r, epoch := a.ID().Name, c.recorder, epochOf(claim)
	end := own(ctx, r, id, name, claim)
	for range rng.IntN(20) {
		if claim.Err() != nil || ctx.Err() != nil {
			break
		}
		switch dice := rng.IntN(40); {
		case dice == 0:
			c.take(ctx, id, a, rng)
		case dice < 10:
			restore(ctx, r, id, a, 0)
		default:
			overwrite(ctx, r, history.Op{Client: id, Agent: name, Epoch: epoch}, claim)
		}
		pause(ctx, rng, 50*time.Millisecond)
	}
	end()                     // record the end before another client can own the agent
	err = release(ctx, claim) // on failure, the claim expires with its TTL
	if err == nil && rng.IntN(3) == 0 {
		overwrite(ctx, r, history.Op{Client: id, Agent: name, Epoch: epoch, Deposed: true}, a, client.WithFence(claim.Fence().Token))
	}
}

// take ends the current claim of an agent by a handover or an unclaim.
func (c *Claims) take(ctx context.Context, id int, a *client.Agent, rng *rand.Rand) {
	if rng.IntN(3) > 0 {
		c.handOver(ctx, id, a, rng)
	} else {
		c.unclaim(ctx, id, a, rng)
	}
}

// handOver hands a claim over to a random waiter.
func (c *Claims) handOver(ctx context.Context, id int, a *client.Agent, rng *rand.Rand) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	found, err := a.Owner(ctx)
	if err != nil {
		return
	}
	waiters := make([]httpclient.Waiter, len(found.Waiters))
	for i, w := range found.Waiters {
		waiters[i] = httpclient.Waiter{Lease: w.Lease.String(), Instance: w.Instance}
	}
	c.handOverBy(id, a.ID().Name, waiters, rng, func(to, reason string) (hawser.Revision, error) {
		return revisionOf(ctx, func(ctx context.Context) error { return a.Handover(ctx, to, reason) })
	})
}

// handOverBy calls hand to give an agent to a random waiter, and records the result.
func (c *Claims) handOverBy(id int, agent string, waiters []httpclient.Waiter, rng *rand.Rand, hand func(to, reason string) (hawser.Revision, error)) {
	if len(waiters) == 0 {
		return
	}
	to := waiters[rng.IntN(len(waiters))].Instance
	first := slices.IndexFunc(waiters, func(w httpclient.Waiter) bool { return w.Instance == to }) // an instance may be queued twice
	op := c.recorder.Begin(history.Op{
		Client: id, Kind: history.HandOver, Agent: agent, To: to, Lease: waiters[first].Lease, Value: fmt.Sprintf("c%d-%d", id, c.recorder.Next()),
	})
	defer c.recorder.End(op)
	revision, err := hand(to, op.Value)
	op.Revision = uint64(revision)
	op.Outcome, op.Error = outcome(err)
}

// unclaim unclaims an agent, and then makes a few saves without a claim, which may race with the
// next claim.
func (c *Claims) unclaim(ctx context.Context, id int, a *client.Agent, rng *rand.Rand) {
	name := a.ID().Name
	op := c.recorder.Begin(history.Op{Client: id, Kind: history.Unclaim, Agent: name, Value: fmt.Sprintf("c%d-%d", id, c.recorder.Next())})
	calling, cancel := context.WithTimeout(ctx, callTime)
	revision, err := revisionOf(calling, func(ctx context.Context) error { return a.Unclaim(ctx, op.Value) })
	cancel()
	op.Revision = uint64(revision)
	op.Outcome, op.Error = outcome(err)
	c.recorder.End(op)
	for range 1 + rng.IntN(5) {
		overwrite(ctx, c.recorder, history.Op{Client: id, Agent: name}, a)
		pause(ctx, rng, 50*time.Millisecond)
	}
}

// Check implements Workload.
func (*Claims) Check(ops []history.Op, final check.Final) []check.Verdict {
	return []check.Verdict{check.Fencing(ops, final), check.Versions(ops, final)}
}
