// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/fencedresource"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Locks is a workload in which clients write to an external resource while they hold its lock. They
// sometimes also write afterward, like a client that has not noticed losing the lock.
type Locks struct {
	recorder *history.Recorder
	resource *fencedresource.Client
}

const (
	locks   = 2
	lockTTL = 700 * time.Millisecond
)

// Name implements Workload.
func (*Locks) Name() string { return "locks" }

// Prepare implements Workload.
func (*Locks) Prepare(context.Context, *client.Client) error { return nil }

// Run implements Workload.
func (l *Locks) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		l.hold(ctx, id, conn, nameIn(l, rng.IntN(locks)), rng)
		pause(ctx, rng, 200*time.Millisecond)
	}
}

// hold holds a lock for a while, or until it is lost. The lock may be lost between checking it
// and writing.
func (l *Locks) hold(ctx context.Context, id int, conn *client.Client, name string, rng *rand.Rand) {
	lock, err := conn.Lock(ctx, name, client.TTL(lockTTL))
	if err != nil {
		return
	}
	keep(ctx, l.recorder, id, name, lock, rng, func() { l.write(ctx, id, name, lock.Fence()) })
	if rng.IntN(4) == 0 {
		pause(ctx, rng, 100*time.Millisecond)
		l.write(ctx, id, name, lock.Fence())
	}
}

func (l *Locks) write(ctx context.Context, id int, name string, fence hawser.Fence) {
	_, number := hawser.SplitToken(fence.Token)
	op := l.recorder.Begin(history.Op{
		Client: id, Kind: history.Write, Agent: name, Epoch: number, Value: fmt.Sprintf("c%d-%d", id, l.recorder.Next()),
	})
	defer l.recorder.End(op)
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	switch err := l.resource.Write(ctx, fencedresource.WriteRequest{Client: id, Lock: name, Value: op.Value, Fence: fence}); {
	case err == nil:
		op.Outcome = history.OK
	case errors.Is(err, hawser.ErrFenced):
		op.Outcome, op.Error = history.Failed, err.Error()
	default:
		op.Error = err.Error()
	}
}

// Check implements Workload.
func (*Locks) Check(ops []history.Op, _ check.Final) []check.Verdict {
	return []check.Verdict{check.Locks(ops)}
}

// keep holds a lock for some rounds, or until the lock is lost, and then releases it. Each round
// is a pause and a call of use.
func keep(ctx context.Context, r *history.Recorder, id int, name string, lock *client.Lock, rng *rand.Rand, use func()) {
	end := own(ctx, r, id, name, lock)
	for range rng.IntN(20) {
		if lock.Err() != nil || ctx.Err() != nil {
			break
		}
		pause(ctx, rng, 50*time.Millisecond)
		use()
	}
	end()                  // record the end before another client can hold the lock
	_ = release(ctx, lock) // on failure, the lock expires with its TTL
}

// Semaphores is a workload in which clients compete for semaphores whose capacity is less than the
// number of clients.
type Semaphores struct{ recorder *history.Recorder }

const (
	semaphores = 2
	// capacity is the capacity of each semaphore.
	capacity = 2
)

// Name implements Workload.
func (*Semaphores) Name() string { return "semaphores" }

// Prepare implements Workload. It records the capacity of each semaphore.
func (s *Semaphores) Prepare(context.Context, *client.Client) error {
	for i := range semaphores {
		s.recorder.Record(history.Op{Kind: history.Semaphore, Agent: nameIn(s, i), Number: capacity, Outcome: history.OK})
	}
	return nil
}

// Run implements Workload.
func (s *Semaphores) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		name := nameIn(s, rng.IntN(semaphores))
		if lock, err := conn.Lock(ctx, name, client.TTL(lockTTL), client.Capacity(capacity)); err == nil {
			keep(ctx, s.recorder, id, name, lock, rng, func() {})
		}
		pause(ctx, rng, 100*time.Millisecond)
	}
}

// Check implements Workload.
func (*Semaphores) Check(ops []history.Op, _ check.Final) []check.Verdict {
	return []check.Verdict{check.Semaphores(ops)}
}
