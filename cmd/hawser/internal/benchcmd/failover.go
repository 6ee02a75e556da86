// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/benchload"
	"github.com/hawserdb/hawser/internal/loadgen"
)

// FailoverCommand returns the "hawser bench failover" command.
func FailoverCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "failover", Usage: "measure the write outage after a leader failure",
		Description: `Clients continuously save small states to agents named bench/..., which are not
deleted afterwards. Kill or freeze the leader during the run. The command reports the
longest gap between two acknowledged saves of any of the clients, and when the gap began.
--endpoints must name all nodes.

Example:
   hawser bench failover --duration 2s -o json`,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "clients", Value: 4, Usage: "run `N` clients, each with one save at a time"},
			&cli.IntFlag{Name: "size", Value: 64, Usage: "use random states of this size in `BYTES`"},
			&cli.DurationFlag{Name: "duration", Value: 10 * time.Second, Usage: "measure for this `DURATION`, after a one-second warm-up"},
		},
		Action: func(c *cli.Context) error { return runBenchFailover(env, c) },
	}
}

// FailoverResult is the JSON result of "bench failover". Keys are stable: add, never rename.
type FailoverResult struct {
	Clients   int     `json:"clients"`
	Size      int     `json:"size"`
	DurationS float64 `json:"duration_s"`
	Writes    uint64  `json:"writes"`
	Errors    uint64  `json:"errors"`
	loadgen.Times
	// LongestGap is the longest time without an acknowledged write. LongestGapAt is its start,
	// relative to the start of the measurement.
	LongestGap   float64 `json:"longest_gap_ms"`
	LongestGapAt float64 `json:"longest_gap_at_s"`
}

func runBenchFailover(env *cmdutil.Env, c *cli.Context) error {
	return withPlan(c, func(plan Plan, conns []*client.Client) error {
		w := plan.workers(conns)
		begin := time.Now().Add(benchload.WarmUp)
		var acks gapTracker
		acks.restart(begin)
		r := plan.measure(c.Context, func(ctx context.Context, i, n int) error {
			err := w.Save(ctx, i, n)
			if err == nil {
				acks.add(time.Now())
			}
			return err
		})
		longest, from := acks.longest(time.Now())
		return errors.Join(printFailover(env, c, summariseFailover(r, longest, from.Sub(begin))), r.failure)
	})
}

// gapTracker finds the longest time between two acknowledged saves. It is safe for concurrent
// use.
type gapTracker struct {
	mu   sync.Mutex
	last time.Time // newest acknowledgement, or the start time
	gap  time.Duration
	from time.Time // start of the longest gap so far
}

// restart clears the tracker and measures from begin, which may be in the future.
func (a *gapTracker) restart(begin time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last, a.gap, a.from = begin, 0, begin
}

// add records an acknowledgement. Calls may arrive out of order.
func (a *gapTracker) add(at time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !at.After(a.last) {
		return
	}
	if gap := at.Sub(a.last); gap > a.gap {
		a.gap, a.from = gap, a.last
	}
	a.last = at
}

// longest returns the longest gap and its start. The time since the last acknowledgement counts as
// a gap, so a cluster that never recovers is visible in the result.
func (a *gapTracker) longest(now time.Time) (gap time.Duration, from time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if open := now.Sub(a.last); open > a.gap {
		return open, a.last
	}
	return a.gap, a.from
}

func summariseFailover(r Result, longest, at time.Duration) FailoverResult {
	return FailoverResult{
		Clients: r.Clients, Size: r.Size, DurationS: r.DurationS, Writes: r.Ops, Errors: r.Errors, Times: r.Times,
		LongestGap: loadgen.Millis(longest), LongestGapAt: loadgen.Round(at.Seconds()),
	}
}

func printFailover(env *cmdutil.Env, c *cli.Context, r FailoverResult) error {
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(r)
	}
	return cmdutil.WriteFields(env.Stdout, "longest gap", fmt.Sprintf("%.0f ms, %.1f s after the start", r.LongestGap, r.LongestGapAt),
		"clients", fmt.Sprint(r.Clients), "size", fmt.Sprint(r.Size), "duration", fmt.Sprintf("%.1f s", r.DurationS),
		"writes", fmt.Sprint(r.Writes), "p50", millisText(r.P50), "p99", millisText(r.P99), "max", millisText(r.Max), "errors", fmt.Sprint(r.Errors))
}
