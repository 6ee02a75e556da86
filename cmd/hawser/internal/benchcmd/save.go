// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package benchcmd

import (
	"context"
	"math/rand/v2"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/loadgen"
)

// SaveCommand returns the "hawser bench save" command.
func SaveCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "save", Usage: "measure saves",
		Description: `Every client saves to its own agents. The agents are named bench/... and are not
deleted afterwards.

Example:
   hawser bench save --clients 8 --size 1024 --duration 2s -o json`,
		Flags: benchFlags(),
		Action: func(c *cli.Context) error {
			return withPlan(c, func(plan Plan, conns []*client.Client) error {
				return printBench(env, c, plan.measure(c.Context, NewWorkers(plan, conns).Save))
			})
		},
	}
}

// RestoreCommand returns the "hawser bench restore" command.
func RestoreCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "measure linearizable restores",
		Description: `Every client saves one version of its own agents, and then restores their heads.
The agents are named bench/... and are not deleted afterwards.

Example:
   hawser bench restore --clients 8 --size 1024 --duration 2s -o json`,
		Flags: benchFlags(),
		Action: func(c *cli.Context) error {
			return withPlan(c, func(plan Plan, conns []*client.Client) error {
				w := NewWorkers(plan, conns)
				if err := loadgen.Each(c.Context, len(w), len(w), func(i int) error { return w.saveEach(c.Context, i) }); err != nil {
					return err
				}
				return printBench(env, c, plan.measure(c.Context, w.restore))
			})
		},
	}
}

// withPlan is like withBench for a benchmark that has only the flags of benchFlags.
func withPlan(c *cli.Context, run func(Plan, []*client.Client) error) error {
	plan := planFromFlags(c)
	if err := plan.check(); err != nil {
		return err
	}
	return withBench(c, ConnectionsFor(plan.Clients), nil, func(conns []*client.Client) error { return run(plan, conns) })
}

// Workers are the clients of a benchmark. Each worker has its own agents, and a buffer for its states.
type Workers []struct {
	Agents []*client.Agent
	State  []byte
}

// NewWorkers creates one worker per client in plan. It gives each worker a share of the connections
// and of a set of new agents.
func NewWorkers(plan Plan, conns []*client.Client) Workers {
	w := make(Workers, plan.Clients)
	for i := range w {
		w[i].State = make([]byte, plan.Size)
	}
	_, names := benchNames(plan.Agents)
	for a, name := range names {
		i := a % len(w)
		w[i].Agents = append(w[i].Agents, conns[i%len(conns)].Agent(name))
	}
	return w
}

// Save is a [loadgen.Call]. It saves a random state, which is sent in full because no delta can
// shorten it.
func (w Workers) Save(ctx context.Context, i, n int) error {
	state := w[i].State
	for at := 0; at < len(state); at += 8 {
		x := rand.Uint64()
		for j := at; j < min(at+8, len(state)); j++ {
			state[j], x = byte(x), x>>8
		}
	}
	_, err := w[i].Agents[n%len(w[i].Agents)].Save(ctx, state)
	return err
}

// saveEach saves one version of each agent of worker i.
func (w Workers) saveEach(ctx context.Context, i int) error {
	for n := range w[i].Agents {
		if err := w.Save(ctx, i, n); err != nil {
			return err
		}
	}
	return nil
}

// restore implements [loadgen.Call]. It restores one of the agents of worker i, in round-robin
// order.
func (w Workers) restore(ctx context.Context, i, n int) error {
	_, err := w[i].Agents[n%len(w[i].Agents)].Restore(ctx)
	return err
}
