// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/loadgen"
)

func (p *program) benchLeases() *cli.Command {
	return &cli.Command{
		Name: "leases", Usage: "hold many locks, each under a lease that is renewed",
		Description: `Takes locks named bench/..., holds them for a while and releases them. Each has
a lease of its own, renewed six times in its TTL. Says how fast they were taken, how many
were lost, and how many processor cores each node used while they were held. The command
reads processor use from each node's HTTP port (--http-addr), so the figure is missing if
that port is unreachable.

Example:
   hawser bench leases --leases 100 --duration 1s -o json`,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "leases", Value: 1000, Usage: "hold `N` locks"},
			&cli.DurationFlag{Name: flagTTL, Value: 6 * time.Second, Usage: "the leases' `TIME` to live"},
			&cli.DurationFlag{Name: "duration", Value: 10 * time.Second, Usage: "hold them for this `DURATION`"},
		},
		Action: p.runBenchLeases,
	}
}

type leasesResult struct {
	Leases    int     `json:"leases"`
	TTL       float64 `json:"ttl_s"`
	DurationS float64 `json:"duration_s"`
	TakenPerS float64 `json:"taken_per_s"`
	Lost      int     `json:"lost"`
	// Nodes holds the CPU usage of each node while the leases were renewed.
	Nodes []nodeCores `json:"nodes"`
}

func (p *program) runBenchLeases(c *cli.Context) error {
	n, ttl, d := c.Int("leases"), c.Duration(flagTTL), c.Duration("duration")
	if n < 1 || d <= 0 {
		return usageErrorf("--leases %d, --duration %s: must be positive", n, d)
	}
	return withBench(c, 1, nil, func(conns []*client.Client) error {
		r := leasesResult{Leases: n, TTL: ttl.Seconds(), DurationS: d.Seconds()}
		_, names := benchNames(n)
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
		if wantsJSON(c) {
			return p.writeJSON(r)
		}
		_, err = fmt.Fprintf(p.stdout, "%d leases of %g s, taken %.0f a second, held for %g s, %d lost\ncores used: %s\n",
			r.Leases, r.TTL, r.TakenPerS, r.DurationS, r.Lost, coresText(r.Nodes))
		return err
	})
}

// acquireAll acquires n claims or locks. It also returns the number acquired per second.
func acquireAll[H held](ctx context.Context, n int, acquire func(i int) (H, error)) (all []H, perSecond float64, err error) {
	all, begin := make([]H, n), time.Now()
	err = loadgen.Each(ctx, n, benchAtOnce, func(i int) (err error) {
		all[i], err = acquire(i)
		return err
	})
	return all, loadgen.PerSecond(n, time.Since(begin)), err
}

// releaseAll releases claims or locks, even if ctx is canceled. It returns the number that had
// already been lost.
func releaseAll[H held](ctx context.Context, all []H) (lost int, err error) {
	for _, h := range all {
		if h.Err() != nil {
			lost++
		}
	}
	ctx = context.WithoutCancel(ctx)
	return lost, loadgen.Each(ctx, len(all), benchAtOnce, func(i int) error { return all[i].Release(ctx) })
}
