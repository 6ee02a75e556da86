// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/hawserdb/hawser/client"
)

// distanceWorkloads run only if -works names them. 1.4 MB is just below etcd's default limit.
var distanceWorkloads = []workload{
	{name: "restore-1", title: "restore 1 KiB, 1 client", clients: 1, job: restores},
	{name: "step-1", title: "save 1 KiB as the owner, as a step does", clients: 1, job: ownerSaves},
	{name: "save-random", title: "save 1 KiB, 100 random arrivals per second", clients: 64, rate: 100, isRandom: true, job: saves},
	{name: "save-medium", title: "save 100 KB, 16 clients", clients: 16, job: largeSaves(100_000)},
	{name: "save-large", title: "save 1.4 MB, 1 client", clients: 1, job: largeSaves(1_400_000)},
	smallSaves.beside(uploads),
	uploads.beside(smallSaves),
}

var (
	smallSaves = workload{name: "save-beside", title: "save 1 KiB beside two uploaders", clients: 64, rate: 40, isRandom: true, job: saves}
	uploads    = workload{name: "save-uploads", title: "save 2 MB, 2 clients beside small saves", clients: 2, job: largeSaves(2_000_000)}
)

// beside returns a workload that measures w while other runs too.
func (w workload) beside(other workload) workload {
	alone := w.job
	w.job = func(st store, clients int) job {
		j := alone(st, clients)
		var isStopped atomic.Bool
		ended := make(chan error, 1)
		j.start = func(ctx context.Context) error {
			go func() { ended <- other.loadUntil(ctx, st, &isStopped) }()
			return nil
		}
		j.stop = func() error {
			isStopped.Store(true)
			return <-ended
		}
		return j
	}
	return w
}

// loadUntil runs w without measuring it, and returns the error of a failed call.
func (w workload) loadUntil(ctx context.Context, st store, isStopped *atomic.Bool) error {
	j := w.job(st, w.clients)
	j.isStopped = isStopped.Load
	calls, err := w.load(ctx, j, untilStopped)
	if err != nil {
		return err
	}
	return calls.Err()
}

// largeSaves returns a job whose clients save random states of size bytes. Each client has its own
// connection, and only the sixteenth shares it with small saves.
func largeSaves(size int) func(store, int) job {
	return func(st store, clients int) job {
		name := func(n int) string { return fmt.Sprint("large/", size, "/", n) }
		own := func(n int) int { return (n + 1) * clientsPerConnection }
		save := func(ctx context.Context, n int, state []byte) error { return st.save(ctx, own(n), name(n), state) }
		check := func(ctx context.Context, n int, state []byte) error {
			return checkState(ctx, st, own(n), name(n), state)
		}
		return randomSaves(clients, size, save, check)
	}
}

func ownerSaves(st store, clients int) job {
	s, ok := st.(*hawserStore)
	if !ok {
		return job{}
	}
	var claim *client.Claim
	save := func(ctx context.Context, _ int, state []byte) error {
		_, err := claim.Save(ctx, state)
		return err
	}
	j := randomSaves(clients, stateSize, save, func(ctx context.Context, n int, state []byte) error { return checkState(ctx, st, n, "owned", state) })
	j.prepare = func(ctx context.Context, n int) (err error) {
		claim, err = s.agent(n, "owned").Claim(ctx)
		return err
	}
	return j
}
