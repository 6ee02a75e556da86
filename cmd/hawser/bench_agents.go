// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/loadgen"
)

func (p *program) benchAgents() *cli.Command {
	return &cli.Command{
		Name: "agents", Usage: "own many agents, each of which reports its health every second",
		Description: `Claims agents named bench/..., spread over some clients, and reports for each of
them every second that it has done a step. Says how fast they were claimed, how many
claims were lost, how the leader judges the agents in the end, and how many processor
cores each node used while they reported. The command reads processor use from each node's
HTTP port (--http-addr), so the figure is missing if that port is unreachable.

Example:
   hawser bench agents --agents 100 --duration 11s -o json`,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "agents", Value: 1000, Usage: "own `N` agents"},
			&cli.IntFlag{Name: "clients", Value: 20, Usage: "spread them over `N` clients with a connection each"},
			&cli.DurationFlag{Name: flagTTL, Value: hawser.DefaultTTL, Usage: "the leases' `TIME` to live"},
			&cli.DurationFlag{Name: "duration", Value: 30 * time.Second, Usage: "report for this `DURATION`"},
		},
		Action: p.runBenchAgents,
	}
}

// agentsResult is the JSON result of "bench agents". Keys are stable: add, never rename.
type agentsResult struct {
	Agents      int     `json:"agents"`
	Clients     int     `json:"clients"`
	TTL         float64 `json:"ttl_s"`
	DurationS   float64 `json:"duration_s"`
	ClaimedPerS float64 `json:"claimed_per_s"`
	ReportsPerS float64 `json:"reports_per_s"`
	Lost        int     `json:"lost"`
	// States counts the agents by their health at the end. Stale counts the agents whose newest
	// report is older than 3 s.
	States map[string]int `json:"states"`
	Stale  int            `json:"stale"`
	// Nodes holds the CPU usage of each node while the agents reported.
	Nodes []nodeCores `json:"nodes"`
}

func (p *program) runBenchAgents(c *cli.Context) error {
	n, clients, d := c.Int("agents"), c.Int("clients"), c.Duration("duration")
	if n < 1 || n > maxBenchAgents || clients < 1 || clients > n || d <= 0 || d > maxBenchDuration {
		return usageErrorf("--agents %d, --clients %d, --duration %s: up to %d agents, of as many clients at most, for up to %s",
			n, clients, d, maxBenchAgents, maxBenchDuration)
	}
	return withBench(c, clients, nil, func(conns []*client.Client) error {
		ttl, reporters := c.Duration(flagTTL), make([]client.Reporter, n)
		prefix, names := benchNames(n)
		claims, rate, err := acquireAll(c.Context, n, func(i int) (*client.Claim, error) {
			return conns[i%clients].Agent(names[i]).Claim(c.Context, client.TTL(ttl), client.Reports(&reporters[i]))
		})
		if err != nil {
			return err
		}
		r := agentsResult{Agents: n, Clients: clients, TTL: ttl.Seconds(), DurationS: d.Seconds(), ClaimedPerS: rate, States: map[string]int{}}
		if r.Nodes, err = coresDuring(c.Context, conns[0], func() { r.ReportsPerS = report(c.Context, reporters, d) }); err != nil {
			return err
		}
		if err := r.countStates(c.Context, conns[0], prefix); err != nil {
			return err
		}
		if r.Lost, err = releaseAll(c.Context, claims); err != nil {
			return err
		}
		if wantsJSON(c) {
			return p.writeJSON(r)
		}
		_, err = fmt.Fprintf(p.stdout, "%d agents of %d clients, claimed %.0f a second, reported %.0f times a second for %g s, %d lost, %d stale, judged %v\ncores used: %s\n",
			r.Agents, r.Clients, r.ClaimedPerS, r.ReportsPerS, r.DurationS, r.Lost, r.Stale, r.States, coresText(r.Nodes))
		return err
	})
}

// report makes every reporter report one step per second for the duration d. It returns the total
// number of reports per second.
func report(ctx context.Context, reporters []client.Reporter, d time.Duration) float64 {
	begin, steps := time.Now(), 0
	for time.Since(begin) < d && ctx.Err() == nil {
		steps++
		for i := range reporters {
			reporters[i].Set(hawser.HealthReport{Steps: uint64(steps), Limit: time.Minute})
		}
		async.Sleep(ctx, time.Duration(steps)*time.Second-time.Since(begin))
	}
	return loadgen.PerSecond(steps*len(reporters), time.Since(begin))
}

// countStates fills States and Stale from the leader's list of the agents below prefix.
func (r *agentsResult) countStates(ctx context.Context, conn *client.Client, prefix string) error {
	for h, err := range conn.Health(ctx, prefix) {
		if err != nil {
			return err
		}
		if r.States[h.State.String()]++; h.Age > 3*time.Second {
			r.Stale++
		}
	}
	return nil
}
