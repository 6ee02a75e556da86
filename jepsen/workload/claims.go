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

// Claims has clients own agents by turns, and save as their owners. Owners and others
// hand claims over to some client that waits, and open agents to everybody, and then
// save without a claim.
type Claims struct{ recorder *history.Recorder }

// claimed is how many agents there are.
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
			c.tenure(ctx, id, a, rng)
		}
		pause(ctx, rng, 200*time.Millisecond)
	}
}

// tenure owns an agent for a while, or until it is lost.
func (c *Claims) tenure(ctx context.Context, id int, a *client.Agent, rng *rand.Rand) {
	claim, err := a.Claim(ctx, client.TTL(time.Second))
	if err != nil {
		return
	}
	name, r, epoch := a.ID().Name, c.recorder, number(claim)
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
	end()                     // before anybody else can own it
	err = release(ctx, claim) // if it fails, the claim ends with its TTL
	if err == nil && rng.IntN(3) == 0 {
		overwrite(ctx, r, history.Op{Client: id, Agent: name, Epoch: epoch, Deposed: true}, a, client.WithFence(claim.Fence().Token))
	}
}

// take takes the claim of an agent from whoever owns it.
func (c *Claims) take(ctx context.Context, id int, a *client.Agent, rng *rand.Rand) {
	if rng.IntN(3) > 0 {
		c.handOver(ctx, id, a, rng)
	} else {
		c.unclaim(ctx, id, a, rng)
	}
}

// handOver hands a claim over to one of those who wait.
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

// handOverBy has hand give an agent to one of those who wait, and records it.
func (c *Claims) handOverBy(id int, agent string, waiters []httpclient.Waiter, rng *rand.Rand, hand func(to, reason string) (hawser.Revision, error)) {
	if len(waiters) == 0 {
		return
	}
	to := waiters[rng.IntN(len(waiters))].Instance
	first := slices.IndexFunc(waiters, func(w httpclient.Waiter) bool { return w.Instance == to }) // it may wait twice
	op := c.recorder.Begin(history.Op{
		Client: id, Kind: history.HandOver, Agent: agent, To: to, Lease: waiters[first].Lease, Value: fmt.Sprintf("c%d-%d", id, c.recorder.Next()),
	})
	defer c.recorder.End(op)
	revision, err := hand(to, op.Value)
	op.Revision = uint64(revision)
	op.Outcome, op.Error = outcome(err)
}

// unclaim opens an agent to everybody, and saves without a claim, until somebody
// owns it again and a little longer.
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
