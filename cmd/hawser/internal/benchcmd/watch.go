// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package benchcmd

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/benchload"
	"github.com/hawserdb/hawser/internal/loadgen"
)

// WatchCommand returns the "hawser bench watch" command.
func WatchCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "watch", Usage: "measure the latency of events with many watchers",
		Description: `Each watcher follows one agent named bench/..., through the first address in --endpoints.
Clients save to the agents at a fixed rate. The command reports the time from sending a
save until its watcher receives the event.

Example:
   hawser bench watch --watchers 100 --rate 100 --duration 1s -o json`,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "watchers", Value: 1000, Usage: "watch `N` agents"},
			&cli.IntFlag{Name: "rate", Value: 500, Usage: "save `N` times per second"},
			&cli.DurationFlag{Name: "duration", Value: 10 * time.Second, Usage: "measure for this `DURATION`"},
		},
		Action: func(c *cli.Context) error { return runBenchWatch(env, c) },
	}
}

type watchResult struct {
	Watchers  int     `json:"watchers"`
	DurationS float64 `json:"duration_s"`
	Saves     uint64  `json:"saves"`
	Errors    uint64  `json:"errors"`
	Delivered uint64  `json:"delivered"`
	loadgen.Times
}

// watchersPerConn is the number of watchers that share one connection.
const watchersPerConn = 500

// watchBench holds the state that savers and watchers share.
type watchBench struct {
	agents []*client.Agent
	sent   []atomic.Int64 // for each agent, the time its newest save was sent, or 0 once the event has arrived
	saving []sync.Mutex
	// events records the latency from each save to its event, and the failures of saves and
	// watches.
	events    loadgen.Tally
	saves     atomic.Uint64
	delivered atomic.Uint64
	ready     sync.WaitGroup
}

func runBenchWatch(env *cmdutil.Env, c *cli.Context) error {
	n, rate := c.Int("watchers"), c.Int("rate")
	if n < 1 || rate < 1 || c.Duration("duration") <= 0 {
		return cmdutil.UsageErrorf("--watchers, --rate and --duration must be positive")
	}
	return withBench(c, 1, nil, func(conns []*client.Client) error {
		b := &watchBench{sent: make([]atomic.Int64, n), saving: make([]sync.Mutex, n)}
		_, names := benchload.Names(n)
		for _, name := range names {
			b.agents = append(b.agents, conns[0].Agent(name))
		}
		return measureWatches(env, c, b, rate)
	})
}

func measureWatches(env *cmdutil.Env, c *cli.Context, b *watchBench, rate int) error {
	n := len(b.agents)
	ctx, cancel := context.WithCancel(c.Context)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	for from := 0; from < n; from += watchersPerConn {
		watchConn, err := cmdutil.Dial(c, cmdutil.Endpoints(c)[:1])
		if err != nil {
			return err
		}
		defer func() { _ = watchConn.Close() }()
		for i := from; i < min(from+watchersPerConn, n); i++ {
			b.ready.Add(1)
			watching.Go(func() { b.watch(ctx, watchConn, i) })
		}
	}
	b.ready.Wait()
	if err := b.events.Err(); err != nil {
		return err
	}
	begin := time.Now()
	b.saveAll(ctx, rate, begin.Add(c.Duration("duration")))
	took := time.Since(begin)
	for deadline := time.Now().Add(5 * time.Second); b.delivered.Load() < b.saves.Load() && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
	return printWatch(env, c, b, took)
}

func printWatch(env *cmdutil.Env, c *cli.Context, b *watchBench, took time.Duration) error {
	r := watchResult{
		Watchers: len(b.agents), DurationS: loadgen.Round(took.Seconds()), Saves: b.saves.Load(), Errors: b.events.Failed(), Delivered: b.delivered.Load(),
		Times: b.events.Times(),
	}
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(r)
	}
	_, err := fmt.Fprintf(env.Stdout, "%d watchers, %d saves in %g s, %d events received, %d errors: p50 %g ms, p99 %g ms, max %g ms\n",
		r.Watchers, r.Saves, r.DurationS, r.Delivered, r.Errors, r.P50, r.P99, r.Max)
	return err
}

// watch watches agent i and records the latency of its events.
func (b *watchBench) watch(ctx context.Context, conn *client.Client, i int) {
	begun := false
	for batch, err := range conn.Watch(ctx, client.Name(b.agents[i].ID().Name), client.Kinds(hawser.EventVersionSaved)) {
		if !begun {
			begun = true
			b.ready.Done()
		}
		if err != nil {
			if ctx.Err() == nil {
				b.events.Fail(err)
			}
			return
		}
		for range batch.Events {
			if at := b.sent[i].Swap(0); at != 0 {
				b.events.Note(time.Unix(0, at), nil)
			}
			b.delivered.Add(1)
		}
	}
}

// saveAll saves random agents at the given rate per second until the deadline.
func (b *watchBench) saveAll(ctx context.Context, rate int, until time.Time) {
	var saving errgroup.Group
	saving.SetLimit(256)
	interval := time.Second / time.Duration(rate)
	for at := time.Now(); at.Before(until) && ctx.Err() == nil; at = at.Add(interval) {
		time.Sleep(time.Until(at))
		saving.Go(func() error { b.save(ctx, rand.IntN(len(b.agents))); return nil })
	}
	_ = saving.Wait() // the errors are already counted in b.events
}

func (b *watchBench) save(ctx context.Context, i int) {
	b.saving[i].Lock()
	defer b.saving[i].Unlock()
	b.sent[i].Store(time.Now().UnixNano())
	if _, err := b.agents[i].Save(ctx, fmt.Append(nil, rand.Uint64())); err != nil {
		b.events.Fail(err)
		return
	}
	b.saves.Add(1)
}
