// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"math/rand/v2"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/loadgen"
)

func (p *program) benchSave() *cli.Command {
	return &cli.Command{
		Name: "save", Usage: "measure saves",
		Description: `Every client saves to its own agents. The agents are named bench/... and are not
deleted afterwards.

Example:
   hawser bench save --clients 8 --size 1024 --duration 2s -o json`,
		Flags: benchFlags(),
		Action: func(c *cli.Context) error {
			return withPlan(c, func(plan benchPlan, conns []*client.Client) error {
				return p.printBench(c, plan.measure(c.Context, newWorkers(plan, conns).save))
			})
		},
	}
}

func (p *program) benchRestore() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "measure linearizable restores",
		Description: `Every client saves one version of its own agents, and then restores their heads.
The agents are named bench/... and are not deleted afterwards.

Example:
   hawser bench restore --clients 8 --size 1024 --duration 2s -o json`,
		Flags: benchFlags(),
		Action: func(c *cli.Context) error {
			return withPlan(c, func(plan benchPlan, conns []*client.Client) error {
				w := newWorkers(plan, conns)
				if err := loadgen.Each(c.Context, len(w), len(w), func(i int) error { return w.saveEach(c.Context, i) }); err != nil {
					return err
				}
				return p.printBench(c, plan.measure(c.Context, w.restore))
			})
		},
	}
}

// withPlan is like withBench for a benchmark that has only the flags of benchFlags.
func withPlan(c *cli.Context, run func(benchPlan, []*client.Client) error) error {
	plan := benchPlanOf(c)
	if err := plan.check(); err != nil {
		return err
	}
	return withBench(c, connectionsFor(plan.clients), nil, func(conns []*client.Client) error { return run(plan, conns) })
}

// workers are the clients of a benchmark. Each worker has its own agents, and a buffer for its states.
type workers []struct {
	agents []*client.Agent
	state  []byte
}

// newWorkers divides new agents and the connections among the plan's clients.
func newWorkers(plan benchPlan, conns []*client.Client) workers {
	w := make(workers, plan.clients)
	for i := range w {
		w[i].state = make([]byte, plan.size)
	}
	_, names := benchNames(plan.agents)
	for a, name := range names {
		i := a % len(w)
		w[i].agents = append(w[i].agents, conns[i%len(conns)].Agent(name))
	}
	return w
}

// save is a [loadgen.Call]. It saves a random state, which is sent in full because no delta can
// shorten it.
func (w workers) save(ctx context.Context, i, n int) error {
	state := w[i].state
	for at := 0; at < len(state); at += 8 {
		x := rand.Uint64()
		for j := at; j < min(at+8, len(state)); j++ {
			state[j], x = byte(x), x>>8
		}
	}
	_, err := w[i].agents[n%len(w[i].agents)].Save(ctx, state)
	return err
}

// saveEach saves one version of each agent of worker i.
func (w workers) saveEach(ctx context.Context, i int) error {
	for n := range w[i].agents {
		if err := w.save(ctx, i, n); err != nil {
			return err
		}
	}
	return nil
}

// restore is a [loadgen.Call].
func (w workers) restore(ctx context.Context, i, n int) error {
	_, err := w[i].agents[n%len(w[i].agents)].Restore(ctx)
	return err
}
