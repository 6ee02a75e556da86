// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// upgradeEvery makes every fifth run of a soak start with the previous version. The upgrade is the
// first fault of such a run, and takes much of its time.
const upgradeEvery = 5

// soak repeats the plan with consecutive seeds for the given duration, and writes a combined
// report. If a run finds a problem, soak keeps its directory and continues.
func soak(ctx context.Context, plan Plan, duration time.Duration) (int, error) {
	sum := &soakSummary{faults: map[string]*faultSummary{}, checked: map[string]int{}, level: map[string]int{}, skipped: map[string]int{}}
	dir, begin, previous := plan.Dir, time.Now(), plan.Previous
	for time.Since(begin) < duration && ctx.Err() == nil {
		plan.Dir = filepath.Join(dir, fmt.Sprintf("run-%03d", sum.runs+1))
		if err := os.Mkdir(plan.Dir, 0o700); err != nil {
			return codeFailed, err
		}
		if plan.Previous = previous; sum.runs%upgradeEvery != 0 {
			plan.Previous = ""
		}
		good := sum.run(ctx, plan)
		errs := []error{os.WriteFile(filepath.Join(dir, "soak.md"), []byte(sum.text(time.Since(begin))), 0o600)}
		if good {
			errs = append(errs, os.RemoveAll(plan.Dir))
		}
		if err := errors.Join(errs...); err != nil {
			return codeFailed, err
		}
		plan.Seed++
	}
	fmt.Println(sum.text(time.Since(begin)))
	fmt.Printf("see %s\n", dir)
	return sum.code(plan.Faults)
}

// soakSummary accumulates the results of a soak.
type soakSummary struct {
	runs, ops int
	working   time.Duration
	faults    map[string]*faultSummary
	checked   map[string]int
	level     map[string]int
	// skipped counts, by fault, the runs in which the fault could not be injected.
	skipped map[string]int
	broken  []string
}

// code returns the exit code for the results so far, even if the soak was interrupted.
func (s *soakSummary) code(asked []string) (int, error) {
	if len(s.broken) > 0 {
		return codeViolation, nil
	}
	seen := map[string]bool{}
	for name, f := range s.faults {
		seen[name] = f.times > f.without
	}
	if missing := unproved(asked, seen); len(missing) > 0 {
		return codeUnproved, unprovedError(missing)
	}
	return codeOK, nil
}

// run executes the plan and adds its results to s. It reports whether the run passed.
func (s *soakSummary) run(ctx context.Context, plan Plan) (good bool) {
	r, err := plan.Run(ctx)
	if ctx.Err() != nil && !r.Broken() {
		return false // an interrupted run proves nothing
	}
	s.runs++
	s.ops += len(r.Ops)
	s.working += plan.Duration
	s.level[r.Level]++
	for _, name := range r.Skipped {
		s.skipped[name]++
	}
	for _, f := range r.faults() {
		sum := s.faults[f.name]
		if sum == nil {
			sum = &faultSummary{name: f.name, outcomes: outcomes{}}
			s.faults[f.name] = sum
		}
		sum.times += f.times
		sum.without += f.without
		sum.gap = max(sum.gap, f.gap)
		for outcome, n := range f.outcomes {
			sum.outcomes[outcome] += n
		}
	}
	for _, v := range r.Verdicts {
		s.checked[v.Name] += v.Checked
		if !v.Good() {
			s.broken = append(s.broken, fmt.Sprintf("%s: %s (%s)", v.Name, v.Problem(), plan.Again()))
		}
	}
	if err != nil {
		s.broken = append(s.broken, fmt.Sprintf("%v (%s)", err, plan.Again()))
	}
	return err == nil && r.Good()
}

func (s *soakSummary) text(took time.Duration) string {
	var b strings.Builder
	p := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	p("# %d runs in %s, %s of faults, %d operations", s.runs, took.Round(time.Second), s.working, s.ops)
	p("")
	for _, level := range slices.Sorted(maps.Keys(s.level)) {
		p("%d runs with nodes %s.", s.level[level], level)
	}
	p("\n| fault | times | without effect, or with an error | longest time without an acknowledged save | outcomes |\n|---|---|---|---|---|")
	for _, name := range slices.Sorted(maps.Keys(s.faults)) {
		f := s.faults[name]
		p("| %s | %d | %d | %s | %s |", f.name, f.times, f.without, f.gap.Round(time.Millisecond), f.outcomes)
	}
	for _, name := range slices.Sorted(maps.Keys(s.skipped)) {
		p("| %s | SKIPPED in %d runs | | | |", name, s.skipped[name])
	}
	p("\n| promise | checked |\n|---|---|")
	for _, name := range slices.Sorted(maps.Keys(s.checked)) {
		p("| %s | %d |", name, s.checked[name])
	}
	p("\n%d violations, inconclusive checks and runs that failed.\n", len(s.broken))
	for _, text := range s.broken {
		p("- %s", text)
	}
	return b.String()
}
