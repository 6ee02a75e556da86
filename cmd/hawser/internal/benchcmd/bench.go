// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package benchcmd

import (
	"cmp"
	"context"
	"errors"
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

// Limits of a benchmark.
const (
	maxBenchClients  = 4096
	maxBenchAgents   = 100_000
	maxBenchDuration = time.Hour
	// maxBenchMemory limits the total size of the states of all clients.
	maxBenchMemory = 4 << 30
	// acquireConcurrency is the number of claims or locks that are acquired or released concurrently.
	acquireConcurrency = 128
)

func benchFlags() []cli.Flag {
	return []cli.Flag{
		&cli.IntFlag{Name: "clients", Value: 64, Usage: "run `N` clients, each with one call at a time"},
		&cli.IntFlag{Name: "size", Value: 1024, Usage: "use random states of this size in `BYTES`"},
		&cli.DurationFlag{Name: "duration", Value: 10 * time.Second, Usage: "measure for this `DURATION`, after a one-second warm-up"},
		&cli.IntFlag{Name: "agents", Usage: "spread the load over `N` agents, at least one per client", DefaultText: "one per client"},
	}
}

// Plan holds the parameters of a benchmark.
type Plan struct {
	Clients, Agents, Size int
	duration              time.Duration
}

// planFromFlags reads the flags without validating them. See [Plan.check].
func planFromFlags(c *cli.Context) Plan {
	return Plan{Clients: c.Int("clients"), Agents: cmp.Or(c.Int("agents"), c.Int("clients")), Size: c.Int("size"), duration: c.Duration("duration")}
}

func (plan Plan) check() error {
	switch {
	case plan.Clients < 1 || plan.Clients > maxBenchClients:
		return cmdutil.UsageErrorf("--clients %d: must be between 1 and %d", plan.Clients, maxBenchClients)
	case plan.Agents < plan.Clients || plan.Agents > maxBenchAgents:
		return cmdutil.UsageErrorf("--agents %d: must be between the number of clients (%d) and %d", plan.Agents, plan.Clients, maxBenchAgents)
	case plan.Size < 0 || plan.Size > hawser.MaxStateSize:
		return cmdutil.UsageErrorf("--size %d: must be between 0 and %d", plan.Size, hawser.MaxStateSize)
	case plan.Size*plan.Clients > maxBenchMemory:
		return cmdutil.UsageErrorf("--size %d times --clients %d: must be at most %d bytes", plan.Size, plan.Clients, int64(maxBenchMemory))
	case plan.duration <= 0 || plan.duration > maxBenchDuration:
		return cmdutil.UsageErrorf("--duration %s: must be positive and at most %s", plan.duration, maxBenchDuration)
	}
	return nil
}

// withBench opens n connections, waits until the cluster is ready, and calls run. adjust, if not
// nil, changes the configuration of the connections.
func withBench(c *cli.Context, n int, adjust func(*client.Config), run func([]*client.Client) error) error {
	cfg, err := cmdutil.ClientConfig(c, cmdutil.Endpoints(c))
	if err != nil {
		return err
	}
	if adjust != nil {
		adjust(&cfg)
	}
	conns := make([]*client.Client, n)
	for i := range conns {
		if conns[i], err = client.Dial(cfg); err != nil {
			return err
		}
		defer func() { _ = conns[i].Close() }()
	}
	if err := cmdutil.CallWithTimeout(c, conns[0].Ready); err != nil {
		return err
	}
	return cmdutil.Explain(run(conns), cmdutil.Endpoints(c))
}

// workers returns the plan's clients, with new agents.
func (plan Plan) workers(conns []*client.Client) benchload.Workers {
	return benchload.NewWorkers(conns, plan.Clients, plan.Agents, plan.Size)
}

// measure runs call in a loop on each client, for the warm-up and then for the plan's duration.
func (plan Plan) measure(ctx context.Context, call loadgen.Call) Result {
	return plan.measureDuring(ctx, call, func() { async.Sleep(ctx, plan.duration) })
}

// measureDuring runs call in a loop on each client. After the warm-up, it measures the calls for as
// long as the callback takes to return.
func (plan Plan) measureDuring(ctx context.Context, call loadgen.Call, during func()) Result {
	var calls loadgen.Tally
	return summarise(plan, &calls, calls.Run(ctx, plan.Clients, call, benchload.WarmUp, during))
}

// Result is the JSON form of a benchmark's result. Keys are stable: add, never rename.
type Result struct {
	Clients   int     `json:"clients"`
	Agents    int     `json:"agents"`
	Size      int     `json:"size"`
	DurationS float64 `json:"duration_s"`
	Ops       uint64  `json:"ops"`
	OpsS      float64 `json:"ops_s"`
	loadgen.Times
	P95    float64 `json:"p95_ms"`
	Errors uint64  `json:"errors"`
	// failure is the error of a failed operation. It is set only if no operation succeeded.
	failure error
}

func summarise(plan Plan, calls *loadgen.Tally, took time.Duration) Result {
	r := Result{
		Clients: plan.Clients, Agents: plan.Agents, Size: plan.Size, DurationS: loadgen.Round(took.Seconds()),
		Ops: calls.Count(), OpsS: loadgen.PerSecond(calls.Count(), took),
		Times: calls.Times(), P95: loadgen.Millis(calls.Quantile(0.95)), Errors: calls.Failed(),
	}
	switch {
	case r.Ops == 0 && r.Errors > 0:
		r.failure = fmt.Errorf("no operation succeeded: %w", calls.Err())
	case r.Ops == 0:
		r.failure = errors.New("no operation completed within the duration")
	}
	return r
}

func millisText(ms float64) string { return fmt.Sprintf("%.3f ms", ms) }

func printBench(env *cmdutil.Env, c *cli.Context, r Result) error {
	if cmdutil.WantsJSON(c) {
		return errors.Join(env.WriteJSON(r), r.failure)
	}
	err := cmdutil.WriteFields(env.Stdout, "clients", fmt.Sprint(r.Clients), "agents", fmt.Sprint(r.Agents), "size", fmt.Sprint(r.Size),
		"duration", fmt.Sprintf("%.1f s", r.DurationS), "operations", fmt.Sprint(r.Ops), "per second", fmt.Sprintf("%.0f", r.OpsS),
		"p50", millisText(r.P50), "p95", millisText(r.P95), "p99", millisText(r.P99), "max", millisText(r.Max), "errors", fmt.Sprint(r.Errors))
	return errors.Join(err, r.failure)
}
