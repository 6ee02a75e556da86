// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package benchcmd

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/benchload"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/loadgen"
)

// LeasesCommand returns the "hawser bench leases" command.
func LeasesCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "leases", Usage: "measure the cost of holding many locks with separate leases",
		Description: `Acquires locks named bench/..., holds them for --duration and releases them. Each lock has
its own lease, which is renewed six times per TTL. The command reports the acquisition rate,
the number of lost locks, and the CPU cores that each node used while the locks were held.
CPU usage is read from each node's HTTP port (--http-addr), and is omitted if that port is
unreachable.

Example:
   hawser bench leases --leases 100 --duration 1s -o json`,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "leases", Value: 1000, Usage: "hold `N` locks"},
			&cli.DurationFlag{Name: cmdutil.FlagTTL, Value: 6 * time.Second, Usage: "`TIME` to live of each lease"},
			&cli.DurationFlag{Name: "duration", Value: 10 * time.Second, Usage: "hold the locks for this `DURATION`"},
		},
		Action: func(c *cli.Context) error { return runBenchLeases(env, c) },
	}
}

type leasesResult struct {
	Leases    int     `json:"leases"`
	TTL       float64 `json:"ttl_s"`
	DurationS float64 `json:"duration_s"`
	TakenPerS float64 `json:"taken_per_s"`
	Lost      int     `json:"lost"`
	// Nodes holds the CPU usage of each node while the leases were renewed.
	Nodes []NodeCores `json:"nodes"`
}

func runBenchLeases(env *cmdutil.Env, c *cli.Context) error {
	n, ttl, d := c.Int("leases"), c.Duration(cmdutil.FlagTTL), c.Duration("duration")
	if n < 1 || d <= 0 {
		return cmdutil.UsageErrorf("--leases %d, --duration %s: must be positive", n, d)
	}
	return withBench(c, 1, nil, func(conns []*client.Client) error {
		r := leasesResult{Leases: n, TTL: ttl.Seconds(), DurationS: d.Seconds()}
		_, names := benchload.Names(n)
		locks, rate, err := acquireAll(c.Context, n, func(i int) (*client.Lock, error) { return conns[0].Lock(c.Context, names[i], client.TTL(ttl)) })
		if err != nil {
			return err
		}
		r.TakenPerS = rate
		if r.Nodes, err = coresDuring(c.Context, conns[0], func() { async.Sleep(c.Context, d) }); err != nil {
			return err
		}
		if r.Lost, err = releaseAll(c.Context, locks); err != nil {
			return err
		}
		if cmdutil.WantsJSON(c) {
			return env.WriteJSON(r)
		}
		_, err = fmt.Fprintf(env.Stdout, "%d leases of %g s, acquired at %.0f per second, held for %g s, %d lost\ncores used: %s\n",
			r.Leases, r.TTL, r.TakenPerS, r.DurationS, r.Lost, coresText(r.Nodes))
		return err
	})
}

// acquireAll acquires n claims or locks. It also returns the number acquired per second.
func acquireAll[H cmdutil.Hold](ctx context.Context, n int, acquire func(i int) (H, error)) (all []H, perSecond float64, err error) {
	all, begin := make([]H, n), time.Now()
	err = loadgen.Each(ctx, n, acquireConcurrency, func(i int) (err error) {
		all[i], err = acquire(i)
		return err
	})
	return all, loadgen.PerSecond(n, time.Since(begin)), err
}

// releaseAll releases claims or locks, even if ctx is canceled. It returns the number that had
// already been lost.
func releaseAll[H cmdutil.Hold](ctx context.Context, all []H) (lost int, err error) {
	for _, h := range all {
		if h.Err() != nil {
			lost++
		}
	}
	ctx = context.WithoutCancel(ctx)
	return lost, loadgen.Each(ctx, len(all), acquireConcurrency, func(i int) error { return all[i].Release(ctx) })
}

// AgentsCommand returns the "hawser bench agents" command.
func AgentsCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "agents", Usage: "measure the cost of many agents that report their health every second",
		Description: `Claims agents named bench/..., spread over several clients, and reports one step per
second for each agent. The command prints the claim rate, the number of lost claims, the
agents' final health according to the leader, and the CPU cores that each node used during
the reports. CPU usage is read from each node's HTTP port (--http-addr), and is omitted if
that port is unreachable.

Example:
   hawser bench agents --agents 100 --duration 11s -o json`,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "agents", Value: 1000, Usage: "own `N` agents"},
			&cli.IntFlag{Name: "clients", Value: 20, Usage: "spread the agents over `N` clients, each with its own connection"},
			&cli.DurationFlag{Name: cmdutil.FlagTTL, Value: hawser.DefaultTTL, Usage: "`TIME` to live of each lease"},
			&cli.DurationFlag{Name: "duration", Value: 30 * time.Second, Usage: "report for this `DURATION`"},
		},
		Action: func(c *cli.Context) error { return runBenchAgents(env, c) },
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
	Nodes []NodeCores `json:"nodes"`
}

func runBenchAgents(env *cmdutil.Env, c *cli.Context) error {
	n, clients, d := c.Int("agents"), c.Int("clients"), c.Duration("duration")
	if n < 1 || n > maxBenchAgents || clients < 1 || clients > n || d <= 0 || d > maxBenchDuration {
		return cmdutil.UsageErrorf("--agents %d, --clients %d, --duration %s: must be positive, with at most %d agents, no more clients than agents, and at most %s",
			n, clients, d, maxBenchAgents, maxBenchDuration)
	}
	return withBench(c, clients, nil, func(conns []*client.Client) error {
		ttl, reporters := c.Duration(cmdutil.FlagTTL), make([]client.Reporter, n)
		prefix, names := benchload.Names(n)
		claims, rate, err := acquireAll(c.Context, n, func(i int) (*client.Claim, error) {
			return conns[i%clients].Agent(names[i]).Claim(c.Context, client.TTL(ttl), client.Reports(&reporters[i]))
		})
		if err != nil {
			return err
		}
		r := agentsResult{Agents: n, Clients: clients, TTL: ttl.Seconds(), DurationS: d.Seconds(), ClaimedPerS: rate, States: map[string]int{}}
		if r.Nodes, err = coresDuring(c.Context, conns[0], func() { r.ReportsPerS = reportHealth(c.Context, reporters, d) }); err != nil {
			return err
		}
		if err := r.countStates(c.Context, conns[0], prefix); err != nil {
			return err
		}
		if r.Lost, err = releaseAll(c.Context, claims); err != nil {
			return err
		}
		if cmdutil.WantsJSON(c) {
			return env.WriteJSON(r)
		}
		_, err = fmt.Fprintf(env.Stdout, "%d agents of %d clients, %.0f claims per second, %.0f reports per second for %g s, %d lost, %d stale, health %v\ncores used: %s\n",
			r.Agents, r.Clients, r.ClaimedPerS, r.ReportsPerS, r.DurationS, r.Lost, r.Stale, r.States, coresText(r.Nodes))
		return err
	})
}

// reportHealth makes every reporter report one step per second for the duration d. It returns the total
// number of reports per second.
func reportHealth(ctx context.Context, reporters []client.Reporter, d time.Duration) float64 {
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
