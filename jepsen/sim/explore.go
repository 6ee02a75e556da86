// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"
)

// tally accumulates the statistics of several runs.
type tally struct {
	runs, faults, ops int
	virtual, cpu      time.Duration
	// checked counts the items that each checker has checked.
	checked map[string]int
}

func (t *tally) add(o outcome) {
	t.runs, t.faults, t.ops = t.runs+1, t.faults+len(o.plan.Faults), t.ops+o.Ops
	t.virtual, t.cpu = t.virtual+o.Virtual, t.cpu+o.cpu
	if t.checked == nil {
		t.checked = map[string]int{}
	}
	for _, v := range o.Verdicts {
		t.checked[v.Name] += v.Checked
	}
}

// String summarizes the amount of work and the simulation speed.
func (t *tally) String() string {
	return fmt.Sprintf("%d faults, %d operations, %s of virtual time in %s of CPU time (%.1f to 1)",
		t.faults, t.ops, t.virtual.Round(time.Second), t.cpu.Round(100*time.Millisecond), t.virtual.Seconds()/t.cpu.Seconds())
}

// search runs the seeds in parallel until stops returns true for one, or until the time of a soak has
// passed. It never calls stops concurrently.
func search(ctx context.Context, o *options, run runFunc, stops func(outcome) bool) (t tally, found *outcome, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex // guards the results
	var workers sync.WaitGroup
	began := time.Now()
	for first := range min(o.parallel, o.seeds) {
		workers.Go(func() {
			for i := first; i < o.seeds; i += o.parallel {
				got, failure := run(ctx, o.plan(i))
				mu.Lock()
				switch {
				case found != nil || err != nil:
				case failure != nil:
					err = failure
				default:
					if t.add(got); stops(got) {
						found = &got
					}
				}
				isOver := found != nil || err != nil
				mu.Unlock()
				if isOver {
					cancel()
					return
				}
				if o.soak > 0 && time.Since(began) >= o.soak {
					return
				}
			}
		})
	}
	workers.Wait()
	return t, found, err
}

// explore runs one simulation per seed, and prints an analysis of the first that fails.
func explore(ctx context.Context, o *options, run runFunc, out io.Writer) error {
	t, failed, err := search(ctx, o, run, func(got outcome) bool {
		var single tally
		single.add(got)
		printf(out, "seed %d, %d voters, %d standbys, round trip %v, %v: %s",
			got.plan.Seed, got.plan.Voters, got.plan.Standbys, got.plan.RoundTrip, got.plan.Workloads, &single)
		return len(got.findings()) > 0
	})
	switch {
	case err != nil:
		return err
	case failed != nil:
		return explain(ctx, *failed, o.shrinkRuns, run, out)
	}
	for _, name := range slices.Sorted(maps.Keys(t.checked)) {
		if t.checked[name] == 0 {
			printf(out, "nothing to check: %s", name)
		} else {
			printf(out, "ok: %s (%d checked)", name, t.checked[name])
		}
	}
	printf(out, "%d seeds: %s", t.runs, &t)
	return nil
}

func printf(out io.Writer, format string, args ...any) { _, _ = fmt.Fprintf(out, format+"\n", args...) }
