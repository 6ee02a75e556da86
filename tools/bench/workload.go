// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"

	"github.com/hawserdb/hawser/internal/loadgen"
)

// workload is a pattern of calls that the benchmark runs against every system.
type workload struct {
	name, title string
	clients     int
	// rate is the number of calls started per second, regardless of earlier calls. If it is 0, each
	// client starts its next call when the previous one returns.
	rate int
	// isRandom makes the intervals between those starts random, as among independent agents.
	isRandom bool
	job      func(st store, clients int) job
	// fault is the signal that a failover trial sends to the leader. Such a workload has no job.
	fault syscall.Signal
}

func (w workload) isFailover() bool { return w.fault != 0 }

func (w workload) id() string { return w.name }

// job is a workload bound to one system. All clients call its functions concurrently, each with its
// own index. The zero value means that the system does not support the workload.
type job struct {
	// prepare runs before the measurement starts. It may be nil.
	prepare func(ctx context.Context, client int) error
	// start runs once after prepare, and stop ends its background work, even if start has failed.
	// Both may be nil.
	start func(ctx context.Context) error
	stop  func() error
	// check verifies the stored data after the measurement.
	check func(ctx context.Context, client int) error
	// call makes the nth call of the given client to the system under test.
	call func(ctx context.Context, client, n int) error
	// calls is the number of calls per client, or 0 to run for the full duration.
	calls int
	// isStopped reports whether the clients must end early. It may be nil.
	isStopped func() bool
}

// The workloads that replay agent histories come last, because the background work that they cause
// would be charged to the next workload.
var defaultWorkloads = []workload{
	{name: "save-1", title: "save 1 KiB, 1 client", clients: 1, job: saves},
	{name: "save-9", title: "save 1 KiB, 9 clients", clients: 9, job: saves},
	{name: "save-64", title: "save 1 KiB, 64 clients", clients: 64, job: saves},
	{name: "save-256", title: "save 1 KiB, 256 clients", clients: 256, job: saves},
	{name: "save-1024", title: "save 1 KiB, 1,024 clients", clients: 1024, job: saves},
	{name: "save-open", title: "save 1 KiB, 1,000 begin each second", clients: 1024, rate: 1000, job: saves},
	{name: "restore-64", title: "restore 1 KiB, 64 clients", clients: 64, job: restores},
	{name: "both-16", title: "save 1 KiB of two agents together, 16 clients", clients: 16, job: pairs},
	{name: "transfer-16", title: "transfer in one transaction, 16 clients", clients: 16, job: transfers},
	{name: "two-phase-16", title: "transfer by two-phase commit, 16 clients", clients: 16, job: twoPhaseTransfers},
	{name: "served-16", title: "transfer between sleeping agents, 16 clients", clients: 16, job: servedTransfers},
	{name: "histories-9", title: "histories of 9 agents", clients: 9, job: histories},
	{name: "histories-64", title: "histories of 64 agents", clients: 64, job: histories},
	{name: "leader-killed", title: "gap in writes when the leader is killed", fault: syscall.SIGKILL},
	{name: "leader-frozen", title: "gap in writes when the leader is frozen", fault: syscall.SIGSTOP},
}

var allWorkloads = slices.Concat(defaultWorkloads, distanceWorkloads, paymentWorkloads)

const stateSize = 1024

// states returns a function that makes a new random state for each call of a client.
func states(clients, size int) func(client int) []byte {
	buffers, sources := make([][]byte, clients), make([]*rand.ChaCha8, clients)
	for i := range buffers {
		buffers[i], sources[i] = make([]byte, size), rand.NewChaCha8([32]byte{byte(i), byte(i >> 8)})
	}
	return func(client int) []byte {
		_, _ = sources[client].Read(buffers[client]) // documented never to fail
		return buffers[client]
	}
}

// checkState verifies the newest state of an agent.
func checkState(ctx context.Context, st store, client int, agent string, want []byte) error {
	got, err := st.load(ctx, client, agent)
	if err == nil && !bytes.Equal(got, want) {
		return fmt.Errorf("%w: the state of %s differs from its last acknowledged save", errWrongResult, agent)
	}
	return err
}

// stateFunc saves or checks a state of a client.
type stateFunc func(ctx context.Context, client int, state []byte) error

// randomSaves returns a job that saves random states, and checks the last state of each client.
func randomSaves(clients, size int, save, check stateFunc) job {
	next := states(clients, size)
	saved := make([][]byte, clients)
	return job{
		call: func(ctx context.Context, client, _ int) error {
			saved[client] = nil
			state := next(client)
			if err := save(ctx, client, state); err != nil {
				return err
			}
			saved[client] = state
			return nil
		},
		check: func(ctx context.Context, client int) error {
			if saved[client] == nil { // the client made no save, or its last save failed and has an unknown outcome
				return nil
			}
			return check(ctx, client, saved[client])
		},
	}
}

func saves(st store, clients int) job {
	name := func(client int) string { return fmt.Sprint("saves/", client) }
	save := func(ctx context.Context, client int, state []byte) error {
		return st.save(ctx, client, name(client), state)
	}
	return randomSaves(clients, stateSize, save, func(ctx context.Context, client int, state []byte) error {
		return checkState(ctx, st, client, name(client), state)
	})
}

func restores(st store, clients int) job {
	next := states(clients, stateSize)
	saved := make([][]byte, clients)
	name := func(client int) string { return fmt.Sprint("restores/", client) }
	restore := func(ctx context.Context, client int) error {
		return checkState(ctx, st, client, name(client), saved[client])
	}
	return job{
		prepare: func(ctx context.Context, client int) error {
			saved[client] = next(client)
			return st.save(ctx, client, name(client), saved[client])
		},
		call:  func(ctx context.Context, client, _ int) error { return restore(ctx, client) },
		check: restore,
	}
}

func pairs(st store, clients int) job {
	agentsOf := func(client int) [2]string {
		return [2]string{fmt.Sprint("pairs/", client, "/a"), fmt.Sprint("pairs/", client, "/b")}
	}
	save := func(ctx context.Context, client int, state []byte) error {
		return st.saveBoth(ctx, client, agentsOf(client), state)
	}
	return randomSaves(clients, stateSize, save, func(ctx context.Context, client int, state []byte) error {
		agents := agentsOf(client)
		return errors.Join(checkState(ctx, st, client, agents[0], state), checkState(ctx, st, client, agents[1], state))
	})
}

const (
	historyCount = 9
	historySteps = 60
	// historySaves is the approximate total number of saves in a workload that replays agent
	// histories. stepsAtMost is the max number of saves per agent.
	historySaves = 768
	stepsAtMost  = 40
)

// madeHistories generates the histories once, because that is slow.
var madeHistories = sync.OnceValue(func() [][][]byte {
	made := make([][][]byte, historyCount)
	for i := range made {
		made[i] = slices.Collect(loadgen.GenerateTrace(uint64(i)+1, historySteps))
	}
	return made
})

// histories makes each agent replay a history that resembles those of real agents. Agents start at
// different steps. The first save of each agent is not measured.
func histories(st store, agents int) job {
	made := madeHistories()
	steps := min(stepsAtMost, historySaves/agents)
	name := func(agent int) string { return fmt.Sprintf("histories-%d/%d", agents, agent) }
	state := func(agent, n int) []byte {
		first := agent * 7 % (historySteps - steps)
		return made[agent%historyCount][first+n]
	}
	save := func(ctx context.Context, agent, n int) error {
		return st.save(ctx, agent, name(agent), state(agent, n))
	}
	return job{
		prepare: func(ctx context.Context, agent int) error { return save(ctx, agent, 0) },
		call:    func(ctx context.Context, agent, n int) error { return save(ctx, agent, n+1) },
		calls:   steps - 1,
		check: func(ctx context.Context, agent int) error {
			return checkState(ctx, st, agent, name(agent), state(agent, steps-1))
		},
	}
}
