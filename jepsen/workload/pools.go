// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Pools is a workload in which each client owns many agents under one lease. A client claims any
// agents that are free, and also waits for some agents by name. It releases agents one by one or
// together with the lease. Meanwhile, other clients claim free agents and retry after lost
// responses.
type Pools struct{ recorder *history.Recorder }

const (
	// pooled is the number of agents in the pools workload. It exceeds poolWant, the max number of
	// agents that a client tries to claim in one call.
	pooled   = 9
	poolWant = 4
)

// Name implements Workload.
func (*Pools) Name() string { return "pools" }

// Prepare implements Workload.
func (p *Pools) Prepare(ctx context.Context, conn *client.Client) error {
	_, err := create(ctx, p.recorder, conn, p, pooled, func(i int) string { return nameIn(p, i) })
	return err
}

// Run implements Workload.
func (p *Pools) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		p.member(ctx, id, conn, rng)
		pause(ctx, rng, 300*time.Millisecond)
	}
}

// member opens a lease, owns agents under the lease for a while, and then releases the lease.
func (p *Pools) member(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	calling, cancel := context.WithTimeout(ctx, callTime)
	lease, err := conn.OpenLease(calling, hawser.MinTTL+time.Duration(rng.Int64N(int64(1500*time.Millisecond))))
	cancel()
	if err != nil {
		return
	}
	var holders sync.WaitGroup
	living, end := context.WithCancel(ctx)
	for range 1 + rng.IntN(8) {
		if lease.Err() != nil || living.Err() != nil {
			break
		}
		for _, claim := range p.claim(living, conn, lease, rng) {
			own := rand.New(rand.NewPCG(rng.Uint64(), 1))
			holders.Go(func() { p.hold(living, id, claim, own) })
		}
		pause(living, rng, 500*time.Millisecond)
	}
	end()
	holders.Wait()
	releasing, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTime)
	defer cancel()
	_ = lease.Release(releasing) // on failure, the lease expires with its TTL
}

// claim claims any free agents, or waits for one agent by name.
func (p *Pools) claim(ctx context.Context, conn *client.Client, lease *client.Lease, rng *rand.Rand) []*client.Claim {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	if rng.IntN(4) > 0 {
		claims, _, _ := lease.ClaimAny(ctx, p.Name(), 1+rng.IntN(poolWant)) // after an error, the next call returns any claims that were granted
		return claims
	}
	claim, err := conn.Agent(nameIn(p, rng.IntN(pooled))).Claim(ctx, client.Under(lease))
	if err != nil {
		return nil
	}
	return []*client.Claim{claim}
}

// hold owns an agent for a while, or until the claim is lost. It releases some claims, and leaves
// the others to end with the lease.
func (p *Pools) hold(ctx context.Context, id int, claim *client.Claim, rng *rand.Rand) {
	name, epoch := claim.Agent().ID().Name, epochOf(claim)
	end := own(ctx, p.recorder, id, name, claim)
	defer end()
	for range 1 + rng.IntN(12) {
		if claim.Err() != nil || ctx.Err() != nil {
			return
		}
		overwrite(ctx, p.recorder, history.Op{Client: id, Agent: name, Epoch: epoch}, claim)
		pause(ctx, rng, 100*time.Millisecond)
	}
	if rng.IntN(3) == 0 {
		<-ctx.Done() // keep the claim until the lease ends
		return
	}
	end() // record the end before another client can own the agent
	_ = release(ctx, claim)
}

// Check implements Workload.
func (*Pools) Check(ops []history.Op, final check.Final) []check.Verdict {
	return []check.Verdict{check.Fencing(ops, final), check.Versions(ops, final)}
}
