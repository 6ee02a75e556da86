// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package benchcmd

import (
	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/benchload"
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
				return printBench(env, c, plan.measure(c.Context, plan.workers(conns).Save))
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
				w := plan.workers(conns)
				if err := loadgen.Each(c.Context, len(w), len(w), func(i int) error { return w.SaveEach(c.Context, i) }); err != nil {
					return err
				}
				return printBench(env, c, plan.measure(c.Context, w.Restore))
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
	return withBench(c, benchload.ConnectionsFor(plan.Clients), nil, func(conns []*client.Client) error { return run(plan, conns) })
}
