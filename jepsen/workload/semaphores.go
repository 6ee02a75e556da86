// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Semaphores is a workload in which clients compete for semaphores that have fewer slots than there
// are clients.
type Semaphores struct{ recorder *history.Recorder }

const (
	semaphores = 2
	// places is the capacity of each semaphore.
	places = 2
)

// Name implements Workload.
func (*Semaphores) Name() string { return "semaphores" }

// Prepare implements Workload. It records the capacity of each semaphore.
func (s *Semaphores) Prepare(context.Context, *client.Client) error {
	for i := range semaphores {
		s.recorder.Record(history.Op{Kind: history.Semaphore, Agent: nameIn(s, i), Number: places, Outcome: history.OK})
	}
	return nil
}

// Run implements Workload.
func (s *Semaphores) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		name := nameIn(s, rng.IntN(semaphores))
		if lock, err := conn.Lock(ctx, name, client.TTL(lockTTL), client.Capacity(places)); err == nil {
			keep(ctx, s.recorder, id, name, lock, rng, func() {})
		}
		pause(ctx, rng, 100*time.Millisecond)
	}
}

// Check implements Workload.
func (*Semaphores) Check(ops []history.Op, _ check.Final) []check.Verdict {
	return []check.Verdict{check.Semaphores(ops)}
}
