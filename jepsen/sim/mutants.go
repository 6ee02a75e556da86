// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/jepsen/mutant"
	"github.com/hawserdb/hawser/jepsen/sim/world"
)

func mutants() []mutant.Mutant { return append(mutant.All(), mutant.Simulated()...) }

func (o *options) setMutants(text string) error {
	for name := range strings.SplitSeq(text, ",") {
		before := len(o.mutants)
		for _, m := range mutants() {
			if m.Name == name || name == "all" && unsupported(m) == "" {
				o.mutants = append(o.mutants, m)
			}
		}
		if len(o.mutants) == before {
			return fmt.Errorf("unknown mutant %q", name)
		}
		if why := unsupported(o.mutants[before]); why != "" {
			return fmt.Errorf("the simulator cannot detect %s, which needs %s", name, why)
		}
	}
	return nil
}

// unsupported returns a feature that is needed to trigger the planted bug m and that the simulator
// lacks, or "" if there is none.
func unsupported(m mutant.Mutant) string {
	switch {
	case m.Test != "":
		return "a Go test"
	case strings.HasPrefix(m.File, "gateway/"):
		return "the HTTP API"
	case slices.ContainsFunc(m.Workloads, func(name string) bool { return !slices.Contains(world.Workloads(), name) }):
		return "another workload"
	case len(m.Faults) > 0 && len(kindsFor(m)) == 0:
		return "the fault " + m.Faults[0]
	}
	return ""
}

// extraFaults maps the name of a mutant (a deliberately injected bug) to the additional kinds of
// faults that the simulator needs to trigger it. Jepsen triggers those mutants with its higher
// load, or with faults that the simulator lacks.
var extraFaults = map[string][]string{
	"repeat-forgotten": {"lost-answers"}, "repeat-forgotten-by-successor": {"lost-answers", "kill-leader"},
	"message-repeat-forgotten": {"lost-answers"}, "rollback-repeat-forgotten": {"lost-answers"}, "transfer-done-again": {"lost-answers"},
	"term-not-begun": {"kill-all", "slow-disk-one"},
}

// kindsFor returns the kinds of faults that are needed to trigger the planted bug m and that the
// simulator supports.
func kindsFor(m mutant.Mutant) []string {
	return slices.DeleteFunc(slices.Concat(m.Faults, extraFaults[m.Name]), func(name string) bool { return !world.IsKind(name) })
}

// detectedBy returns the name of the check that caught the planted bug m, or "" if none of the
// checks that m lists did.
func detectedBy(m mutant.Mutant, o outcome) string {
	for _, v := range o.findings() {
		// The name of a verdict about a node's failure starts with the node's name, so match only
		// the suffix.
		is := func(by string) bool { return v.Name == by || v.Checked == 0 && strings.HasSuffix(v.Name, by) }
		if len(v.Violations) > 0 && slices.ContainsFunc(m.By, is) {
			return v.Name
		}
	}
	return ""
}

// controlSeeds is the number of seeds to run first with all planted bugs disabled.
const controlSeeds = 3

// runMutants builds the simulator with deliberately planted bugs (mutants), enables them one at a
// time, and prints how long each takes to detect.
func runMutants(ctx context.Context, o *options, r *runner, out io.Writer) error {
	root, err := mutant.Root(ctx)
	if err != nil {
		return err
	}
	// Always compile in every planted bug that the simulator supports, whichever ones were
	// requested, so that the build is cached.
	overlay, err := mutant.Switched(root, r.dir, slices.DeleteFunc(mutants(), func(m mutant.Mutant) bool { return unsupported(m) != "" }))
	if err != nil {
		return err
	}
	if err := r.build(ctx, "-overlay", overlay); err != nil {
		return err
	}
	control := *o
	control.seeds = min(o.seeds, controlSeeds)
	if err := explore(ctx, &control, r.run, out); err != nil {
		return fmt.Errorf("failed without a mutant, so the results for the mutants would be meaningless: %w", err)
	}
	printf(out, "\nThe run above had no mutant enabled.\n\n| mutant | found by | seed | seeds | virtual time | CPU time |\n|---|---|---|---|---|---|")
	var missed []string
	for _, m := range o.mutants {
		r.mutant = m.Name
		aimed := *o
		aimed.hasLayout = true // by default one site, where the clients complete the most operations
		if len(o.workloads) == 0 {
			aimed.workloads = m.ExposingWorkloads(world.Workloads())
		}
		if len(o.kinds) == 0 {
			aimed.kinds = kindsFor(m)
		}
		if m.Name == "save-lost" { // this bug needs an agent's fiftieth version, which a run reaches only at full load and without random faults
			aimed.pace, aimed.isScripted = 1, true
		}
		t, found, err := search(ctx, &aimed, r.run, func(got outcome) bool { return detectedBy(m, got) != "" })
		if err != nil {
			return fmt.Errorf("mutant %s: %w", m.Name, err)
		}
		by, seed := "**not detected**", ""
		if found != nil {
			by, seed = detectedBy(m, *found), fmt.Sprint(found.plan.Seed)
		} else {
			missed = append(missed, m.Name)
		}
		printf(out, "| %s | %s | %s | %d | %s | %s |", m.Name, by, seed, t.runs, t.virtual.Round(time.Second), t.cpu.Round(100*time.Millisecond))
	}
	if len(missed) > 0 {
		return fmt.Errorf("%w: not found: %s", errFound, strings.Join(missed, ", "))
	}
	return nil
}
