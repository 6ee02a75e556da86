// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/hawserdb/hawser/internal/loadgen"
)

// workload is a pattern of calls that the benchmark runs against every system.
type workload struct {
	name, title string
	clients     int
	// rate is the number of calls started per second, regardless of earlier calls. If it is 0, each
	// client starts its next call when the previous one returns.
	rate int
	job  func(st store, clients int) job
}

func (w workload) id() string { return w.name }

// job is a workload bound to one system. All clients call its functions concurrently, each with its
// own index.
type job struct {
	// prepare runs before the measurement starts. It may be nil.
	prepare func(ctx context.Context, client int) error
	// call makes the nth call of the given client to the system under test.
	call func(ctx context.Context, client, n int) error
	// calls is the number of calls per client, or 0 to run for the full duration.
	calls int
}

// The workloads that replay agent histories come last, because the background work that they cause
// would be charged to the next workload.
var allWorkloads = []workload{
	{"save-1", "save 1 KiB, 1 client", 1, 0, saves},
	{"save-9", "save 1 KiB, 9 clients", 9, 0, saves},
	{"save-64", "save 1 KiB, 64 clients", 64, 0, saves},
	{"save-256", "save 1 KiB, 256 clients", 256, 0, saves},
	{"save-1024", "save 1 KiB, 1,024 clients", 1024, 0, saves},
	{"save-open", "save 1 KiB, 1,000 begin each second", 1024, 1000, saves},
	{"restore-64", "restore 1 KiB, 64 clients", 64, 0, restores},
	{"both-16", "save 1 KiB of two agents together, 16 clients", 16, 0, pairs},
	{"histories-9", "histories of 9 agents", 9, 0, histories},
	{"histories-64", "histories of 64 agents", 64, 0, histories},
}

const stateSize = 1024

// states returns a function that makes a new random state for each call of a client.
func states(clients int) func(client int) []byte {
	buffers, sources := make([][]byte, clients), make([]*rand.ChaCha8, clients)
	for i := range buffers {
		buffers[i], sources[i] = make([]byte, stateSize), rand.NewChaCha8([32]byte{byte(i), byte(i >> 8)})
	}
	return func(client int) []byte {
		_, _ = sources[client].Read(buffers[client]) // documented never to fail
		return buffers[client]
	}
}

func saves(st store, clients int) job {
	state := states(clients)
	save := func(ctx context.Context, client, _ int) error {
		return st.save(ctx, client, fmt.Sprint("saves/", client), state(client))
	}
	return job{call: save}
}

func restores(st store, clients int) job {
	state := states(clients)
	name := func(client int) string { return fmt.Sprint("restores/", client) }
	return job{
		prepare: func(ctx context.Context, client int) error { return st.save(ctx, client, name(client), state(client)) },
		call: func(ctx context.Context, client, _ int) error {
			size, err := st.load(ctx, client, name(client))
			if err == nil && size != stateSize {
				err = fmt.Errorf("restored %d bytes of %d", size, stateSize)
			}
			return err
		},
	}
}

func pairs(st store, clients int) job {
	state := states(clients)
	return job{call: func(ctx context.Context, client, _ int) error {
		return st.saveBoth(ctx, client, [2]string{fmt.Sprint("pairs/", client, "/a"), fmt.Sprint("pairs/", client, "/b")}, state(client))
	}}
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
	save := func(ctx context.Context, agent, n int) error {
		first := agent * 7 % (historySteps - steps)
		return st.save(ctx, agent, fmt.Sprintf("histories-%d/%d", agents, agent), made[agent%historyCount][first+n])
	}
	return job{
		prepare: func(ctx context.Context, agent int) error { return save(ctx, agent, 0) },
		call:    func(ctx context.Context, agent, n int) error { return save(ctx, agent, n+1) },
		calls:   steps - 1,
	}
}
