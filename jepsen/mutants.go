// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hawserdb/hawser/jepsen/mutant"
	"github.com/hawserdb/hawser/jepsen/testcluster"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// maxRuns is the max number of runs within which a planted bug must be detected.
const maxRuns = 3

// selectMutants returns the mutants that the value of -mutants selects: "all", comma-separated
// names, or "K/N" for part K of N parts that together contain every mutant.
func selectMutants(selection string) ([]mutant.Mutant, error) {
	all := mutant.All()
	if selection == "all" {
		return all, nil
	}
	if partText, partsText, ok := strings.Cut(selection, "/"); ok {
		part, partErr := strconv.Atoi(partText)
		parts, partsErr := strconv.Atoi(partsText)
		if partErr != nil || partsErr != nil || part < 1 || part > parts || parts > len(all) {
			return nil, fmt.Errorf("-mutants %s: want K/N with 1 <= K <= N <= %d", selection, len(all))
		}
		// Neighbours take similar times, so each part gets every Nth mutant.
		var selected []mutant.Mutant
		for i := part - 1; i < len(all); i += parts {
			selected = append(selected, all[i])
		}
		return selected, nil
	}
	names := strings.Split(selection, ",")
	selected := slices.DeleteFunc(all, func(m mutant.Mutant) bool { return !slices.Contains(names, m.Name) })
	if len(selected) != len(names) {
		return nil, fmt.Errorf("unknown mutant in %q", selection)
	}
	return selected, nil
}

// runMutants runs the tests against each selected mutant, which is a deliberately planted bug, and
// prints how long each one took to detect.
func runMutants(ctx context.Context, plan Plan, selection string) (code int, err error) {
	mutants, err := selectMutants(selection)
	if err != nil {
		return codeFailed, err
	}
	root, err := mutant.Root(ctx)
	if err != nil {
		return codeFailed, err
	}
	if slices.ContainsFunc(mutants, func(m mutant.Mutant) bool { return m.Test == "" }) {
		if err := runControl(ctx, plan); err != nil {
			return codeFailed, fmt.Errorf("the program without a defect: %w", err)
		}
	}
	table := []string{"| mutant | found | in |", "|---|---|---|"}
	for _, m := range mutants {
		began := time.Now()
		how, err := detect(ctx, plan, m, root)
		if err != nil {
			fmt.Println(strings.Join(table, "\n"))
			return codeFailed, err
		}
		took := time.Since(began).Round(time.Second)
		if !how.found {
			code = codeViolation
			how.text = "**no**" + how.text
		}
		fmt.Printf("%s (%s): %s in %s\n", m.Name, m.Defect, how.text, took)
		table = append(table, fmt.Sprintf("| %s | %s | %s |", m.Name, how.text, took))
	}
	fmt.Printf("\n%s\n", strings.Join(table, "\n"))
	return code, nil
}

// runControl runs the unmodified program, and fails if any checker reports a violation. If the
// faults leave a checker nothing to check, it runs again with the next seed.
func runControl(ctx context.Context, plan Plan) (err error) {
	if plan.Program, err = build(ctx, plan.Dir); err != nil {
		return err
	}
	dir := plan.Dir
	for run := range maxRuns {
		plan.Dir = filepath.Join(dir, fmt.Sprintf("control-%d", run+1))
		if err := os.Mkdir(plan.Dir, 0o700); err != nil {
			return err
		}
		report, err := plan.Run(ctx)
		if err != nil || report.Good() {
			return err
		}
		report.Print(os.Stderr)
		if report.Broken() {
			return errors.New("a violation was found, so the results for the mutants would be meaningless")
		}
		plan.Seed++
	}
	return fmt.Errorf("%d runs were inconclusive; try again on an idle machine", maxRuns)
}

// detection records whether a mutant (a deliberately planted bug) was caught by one of the checks
// that should catch it, and by which check. If it was not caught, text may list the other checks
// that reported a problem.
type detection struct {
	found bool
	text  string
}

// detectedBy returns the check that caught the planted bug m in a run, among the checks that m
// expects to catch it. If there is none, it returns the other checks that reported a problem.
func detectedBy(m mutant.Mutant, report *Report, failure error) (by string, others []string) {
	for _, v := range report.Verdicts {
		if len(v.Violations) == 0 {
			continue
		}
		if slices.Contains(m.By, v.Name) {
			return fmt.Sprintf("`%s`", v.Name), nil
		}
		others = append(others, v.Name)
	}
	if ended, ok := errors.AsType[*testcluster.ExitError](failure); ok {
		how := fmt.Sprintf("%s with code %d", mutant.Ended, ended.Code)
		if slices.Contains(m.By, mutant.Ended) {
			return how, nil
		}
		others = append(others, how)
	}
	if shown, ok := errors.AsType[*testcluster.BehaviorError](failure); ok {
		if slices.ContainsFunc(m.By, func(part string) bool { return strings.Contains(shown.What, part) }) {
			return fmt.Sprintf("%q", shown.What), nil
		}
		others = append(others, shown.What)
	}
	return "", others
}

// detect runs the program with the deliberate bug m, or the unit test that m names, until one of
// the checks that should catch this bug reports it. Other failures, such as a cluster that does not
// recover on a busy machine, do not count as catching the bug.
func detect(ctx context.Context, plan Plan, m mutant.Mutant, root string) (how detection, err error) {
	if m.Test != "" {
		if how.found, err = m.Fails(ctx, root, plan.Dir); how.found {
			how.text = "by `" + m.Test + "`"
		}
		return how, err
	}
	if plan.Program, err = m.Build(ctx, root, plan.Dir); err != nil {
		return how, err
	}
	if len(m.Faults) > 0 {
		plan.Faults = m.Faults
	}
	plan.Workloads = m.ExposingWorkloads(workload.Names())
	dir := plan.Dir
	for run := range maxRuns {
		plan.Dir = filepath.Join(dir, fmt.Sprintf("%s-%d", m.Name, run+1))
		if err := os.Mkdir(plan.Dir, 0o700); err != nil {
			return how, err
		}
		report, err := plan.Run(ctx)
		if ctx.Err() != nil {
			return how, errors.Join(ctx.Err(), err)
		}
		by, others := detectedBy(m, report, err)
		switch {
		case by != "":
			return detection{true, fmt.Sprintf("by %s in run %d", by, run+1)}, nil
		case len(others) > 0:
			how.text += fmt.Sprintf(", only %s in run %d", strings.Join(others, ", "), run+1)
		case err != nil:
			return how, fmt.Errorf("inconclusive run: %w", err)
		case len(plan.Faults) > 0 && len(report.Unproved(plan.Faults)) == len(plan.Faults):
			return how, fmt.Errorf("this machine cannot inject the faults that expose the mutant: %s", strings.Join(plan.Faults, ", "))
		}
		plan.Seed++
	}
	return how, nil
}
