// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/sim/world"
)

// repeats is the number of times that a failing plan is rerun, each time with a different goroutine
// schedule, to estimate its failure rate.
const repeats = 4

// explain prints a failure, how often it recurs, and the smallest failing plan found within the
// given number of runs. It returns errFound even if the failure never recurs.
func explain(ctx context.Context, failed outcome, runs int, run runFunc, out io.Writer) error {
	describe(out, failed)
	s := &shrinker{run: run, left: runs, smallest: failed}
	tried, failures := min(repeats, runs), 0
	for i := range tried {
		plan := failed.plan
		if plan.Order += 1 + i; s.fails(ctx, plan, 1) {
			failures++
		}
	}
	s.smallest = failed
	if tried > 0 && s.err == nil {
		printf(out, "it failed again in %d of %d other orders", failures, tried)
		// Choose how often to run each smaller plan from the measured failure rate. A smaller plan
		// that fails at the same rate then passes all of its runs by chance about once in seven
		// times.
		s.shrink(ctx, int(math.Ceil(2*float64(tried+1)/float64(failures+1)))-1)
	}
	if replayCommand(s.smallest.plan) != replayCommand(failed.plan) {
		printf(out, "\nshrunk from %d faults to %d in %d runs:", len(failed.plan.Faults), len(s.smallest.plan.Faults), runs-s.left)
		describe(out, s.smallest)
	}
	return errors.Join(fmt.Errorf("%w: seed %d", errFound, failed.plan.Seed), s.err)
}

func describe(out io.Writer, o outcome) {
	for _, v := range o.findings() {
		if len(v.Violations) == 0 {
			printf(out, "INCONCLUSIVE: %s: %s", v.Name, v.Inconclusive)
			continue
		}
		printf(out, "BROKEN: %s", v.Name)
		for _, text := range v.Violations[:min(3, len(v.Violations))] {
			printf(out, "  %s", text)
		}
	}
	for _, f := range o.plan.Faults {
		printf(out, "fault %-16s at %7.3fs for %6.3fs", f.Kind, f.At.Seconds(), f.For.Seconds())
	}
	printf(out, "log and history: %s\nrepeat it with:\n  %s", o.dir, replayCommand(o.plan))
}

// shrinker searches for a smaller plan that fails in the same way.
type shrinker struct {
	run      runFunc
	left     int // number of simulations that the search may still run
	smallest outcome
	err      error
}

// fails runs plan under up to tries goroutine schedules, and reports whether one of the runs fails
// in the same way as s.smallest, the smallest failing run so far. That run then becomes s.smallest.
func (s *shrinker) fails(ctx context.Context, plan world.Plan, tries int) bool {
	for ; tries > 0 && s.left > 0 && s.err == nil; tries-- {
		var got outcome
		s.left--
		got, s.err = s.run(ctx, plan)
		wanted := s.smallest.findings()[0].Name
		if i := slices.IndexFunc(got.findings(), func(v check.Verdict) bool { return v.Name == wanted }); i >= 0 {
			got.Verdicts = got.findings()[i:][:1]
			s.smallest = got
			return true
		}
		plan.Order++
	}
	return false
}

// shrink removes parts of the plan as long as the failure remains. It first tries to remove all
// faults, then half of them, then a quarter, and so on down to single faults. It then tries to
// remove workloads, the clock drift, and the time after the last fault.
func (s *shrinker) shrink(ctx context.Context, tries int) {
	for n := len(s.smallest.plan.Faults); n > 0; n /= 2 {
		for end := len(s.smallest.plan.Faults); end > 0; end -= n {
			plan := s.smallest.plan
			plan.Faults = slices.Delete(slices.Clone(plan.Faults), max(0, end-n), end)
			s.fails(ctx, plan, tries)
		}
	}
	for i := len(s.smallest.plan.Workloads) - 1; i >= 0 && len(s.smallest.plan.Workloads) > 1; i-- {
		plan := s.smallest.plan
		plan.Workloads = slices.Delete(slices.Clone(plan.Workloads), i, i+1)
		s.fails(ctx, plan, tries)
	}
	if plan := s.smallest.plan; plan.Drift > 0 {
		plan.Drift = 0
		s.fails(ctx, plan, tries)
	}
	const after = 5 * time.Second
	plan := s.smallest.plan
	plan.Duration = after
	for _, f := range plan.Faults {
		plan.Duration = max(plan.Duration, (f.At + f.For + after).Truncate(time.Second))
	}
	if plan.Duration < s.smallest.plan.Duration {
		s.fails(ctx, plan, tries)
	}
}
