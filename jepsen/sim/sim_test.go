// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/mutant"
	"github.com/hawserdb/hawser/jepsen/sim/world"
)

func ordered(t *testing.T, flags string) *options {
	t.Helper()
	o, err := parse(strings.Fields(flags))
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// tour is a fault script that injects network, process, clock and disk faults, one at a time.
const tour = "cut-leader@1s+3s,lost-answers@5s+2s,kill-leader@8s+1s,one-way-one@11s+2s,power-all@14s+1s,clock-leader@19s+2s," +
	"pause-leader@22s+3s,pause-client@26s+2s,kill-client@29s+1s"

// disasters is a fault script that loses the cluster twice, with faults of the backups in between.
const disasters = "bucket-drop@1s+2s,rotate-key@2s+2s,lose-cluster@6s+1s,rehearsal@8s+5s,backup-now@9s+2s,bucket-cut@12s+2s,lose-cluster@15s+1s"

// Claim: the cluster keeps its guarantees under the fault script in the constant tour. A seed
// produces the same history wherever the program is stored, and a different Plan.Order produces a
// different history. A pause stops its target, and the simulator detects real data loss.
func TestWorlds(t *testing.T) {
	testutil.Long(t)
	r := &runner{dir: t.TempDir(), keepAll: true}
	if err := r.build(t.Context()); err != nil {
		t.Fatal(err)
	}
	// written runs a plan that must pass, and returns one of its files.
	written := func(t *testing.T, flags, file string) string {
		t.Helper()
		got, err := r.run(t.Context(), ordered(t, flags).plan(0))
		text, readErr := os.ReadFile(filepath.Join(got.dir, file))
		if err := errors.Join(err, readErr); err != nil || len(got.findings()) > 0 || got.Ops == 0 {
			t.Fatalf("%s: %d operations, %+v, %v", replayCommand(got.plan), got.Ops, got.findings(), err)
		}
		return string(text)
	}
	t.Run("one seed, one history", func(t *testing.T) {
		flags := fmt.Sprintf("-seed %d -duration 30s -drift 9 -faults %s", testutil.Seed(t), tour)
		first := written(t, flags, "history.jsonl")
		r.dir = filepath.Join(r.dir, "a directory with a longer name")
		if err := r.build(t.Context()); err != nil {
			t.Fatal(err)
		}
		if written(t, flags, "history.jsonl") != first {
			t.Errorf("two runs of %s have two histories", flags)
		}
		if written(t, flags+" -order 1", "history.jsonl") == first {
			t.Errorf("-order changes nothing in %s", flags)
		}
	})
	t.Run("one seed, one history, also through two restores", func(t *testing.T) {
		flags := fmt.Sprintf("-seed %d -duration 20s -workloads bank,cuts -faults %s", testutil.Seed(t), disasters)
		if first := written(t, flags, "history-3.jsonl"); first == "" || written(t, flags, "history-3.jsonl") != first {
			t.Errorf("two runs of %s have two histories", flags)
		}
	})
	t.Run("a paused leader is silent and is followed", func(t *testing.T) {
		log := written(t, "-seed 1 -duration 8s -workloads leases -faults pause-leader@1s+5s", "log")
		pause := regexp.MustCompile(`(?s)fault begins.*?nodes=\[(n\d)\](.*)fault is over`).FindStringSubmatch(log)
		if pause == nil || strings.Contains(pause[2], " at="+pause[1]) || !strings.Contains(pause[2], "entering leader state") {
			t.Error(log)
		}
	})
	t.Run("disks that are full until the end are no false alarm", func(t *testing.T) {
		written(t, "-seed 4042 -duration 11s -workloads claims -faults full-disk-all@1s+15s", "log")
	})
	t.Run("a slow wall clock after an outage is no false alarm", func(t *testing.T) {
		written(t, "-seed 12 -duration 22s -workloads leases -faults kill-all@1s+14s,clock-one@15s+4s", "log")
	})
	t.Run("leases are safe up to the drift that they allow, and not beyond", func(t *testing.T) {
		const flags = "-seed 1 -seeds 8 -parallel 1 -shrink 0 -duration 20s -round-trip 0s -workloads leases -faults unplug-clients -drift "
		if err := explore(t.Context(), ordered(t, flags+fmt.Sprint(world.MaxDrift)), r.run, t.Output()); err != nil {
			t.Error(err)
		}
		var out bytes.Buffer
		if err := explore(t.Context(), ordered(t, flags+"50"), r.run, &out); !strings.Contains(out.String(), "the holder still relied on the lease") {
			t.Errorf("%v\n%s", err, &out)
		}
	})
	t.Run("old disks lose saves", func(t *testing.T) {
		got, err := r.run(t.Context(), ordered(t, "-seed 1 -duration 12s -workloads register -faults put-back-all@1s+2s").plan(0))
		if err != nil || !slices.ContainsFunc(got.findings(), func(v check.Verdict) bool { return v.Checked > 0 }) {
			t.Errorf("no checker has found the loss: %+v, %v", got.findings(), err)
		}
	})
}

// Claim: a seed always yields the same plan, and the printed command reproduces it.
func TestReplayCommand_RepeatsThePlan(t *testing.T) {
	o := ordered(t, "-seed 0")
	drawn := map[string]bool{}
	for i := range 200 {
		plan := o.plan(i)
		repeated := ordered(t, strings.TrimPrefix(replayCommand(plan), commandName)).plan(0)
		if !reflect.DeepEqual(plan, o.plan(i)) || !reflect.DeepEqual(plan, repeated) {
			t.Fatalf("seed %d has the plans\n%v\n%v\n%v", i, plan, o.plan(i), repeated)
		}
		for _, f := range plan.Faults {
			drawn[f.Kind] = true
		}
	}
	if len(drawn) != len(world.Kinds()) || drawn["put-back-all"] {
		t.Errorf("200 seeds drew %v; want %v", drawn, world.Kinds())
	}
}

func TestParse_RefusesMistakes(t *testing.T) {
	o := new(options)
	for name, err := range map[string]error{
		"kind": o.setFaults("cut"), "time": o.setFaults("cut-one@1s"), "mixed": o.setFaults("cut-one@1s+1s,cut-one"), "negative": o.setFaults("cut-one@-1s+1s"),
		"workload": o.setWorkloads("identities"), "mutant": o.setMutants("none"), "beyond": o.setMutants("http-key-ignored"),
	} {
		if err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// Claim: if a failure needs two faults, shrinking finds exactly those two. That holds even if only
// every second run fails, and if a different failure occurs too. Method: a fake simulation that
// fails by this rule.
func TestExplain_ShrinksToTheFewestFaults(t *testing.T) {
	plan := ordered(t, "-seed 3 -drift 9 -duration 2m -round-trip 0s -workloads bank,locks").plan(0)
	needed := []world.Fault{plan.Faults[2], plan.Faults[9]}
	for _, every := range []int{1, 2} {
		calls := 0
		run := func(_ context.Context, p world.Plan) (outcome, error) {
			o := outcome{plan: p}
			if !slices.Contains(p.Faults, needed[0]) || !slices.Contains(p.Faults, needed[1]) || !slices.Contains(p.Workloads, "bank") {
				o.Verdicts = []check.Verdict{{Name: "other", Violations: []string{"x"}}}
			} else if calls++; (calls-1)%every == 0 {
				o.Verdicts = []check.Verdict{{Name: "bank", Violations: []string{"money is lost"}}}
			}
			return o, nil
		}
		failed, _ := run(t.Context(), plan)
		var out bytes.Buffer
		err := explain(t.Context(), failed, 100, run, &out)
		end := (max(needed[0].At+needed[0].For, needed[1].At+needed[1].For) + 5*time.Second).Truncate(time.Second)
		_, want, _ := strings.Cut(replayCommand(world.Plan{Duration: end, Pace: plan.Pace, Voters: plan.Voters, Workloads: []string{"bank"}, Faults: needed}), "-duration")
		often := map[int]string{1: "again in 4 of 4", 2: "again in 2 of 4"}[every]
		if !errors.Is(err, errFound) || !strings.HasSuffix(out.String(), want+"\n") || !strings.Contains(out.String(), often) {
			t.Errorf("%v\n%s\nwant %q and %s", err, &out, often, want)
		}
	}
}

// Claim: a failed simulation is reported even if every rerun passes.
func TestExplore_StaysRed(t *testing.T) {
	calls := 0
	run := func(_ context.Context, p world.Plan) (outcome, error) {
		o := outcome{plan: p}
		if calls++; calls == 3 {
			o.Verdicts = []check.Verdict{{Name: "linearizable", Inconclusive: "no time"}}
		}
		return o, nil
	}
	if err := explore(t.Context(), ordered(t, "-seed 10 -seeds 5 -parallel 1"), run, io.Discard); !errors.Is(err, errFound) || !strings.Contains(err.Error(), "seed 12") {
		t.Errorf("got %v", err)
	}
}

// Claim: a soak runs consecutive seeds until its time has passed.
func TestExplore_Soaks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seeds []uint64
		run := func(_ context.Context, p world.Plan) (outcome, error) {
			seeds = append(seeds, p.Seed)
			time.Sleep(25 * time.Second)
			return outcome{plan: p}, nil
		}
		err := explore(t.Context(), ordered(t, "-seed 10 -soak 1m -parallel 1"), run, io.Discard)
		if err != nil || !slices.Equal(seeds, []uint64{10, 11, 12}) {
			t.Errorf("ran the seeds %v: %v", seeds, err)
		}
	})
}

// Claim: every saved case is valid, and a failing case fails the run.
func TestRunCases(t *testing.T) {
	var verdicts []check.Verdict
	run := func(_ context.Context, p world.Plan) (outcome, error) {
		return outcome{plan: p, Verdicts: verdicts}, nil
	}
	if err := runCases(t.Context(), "cases.txt", run, io.Discard); err != nil {
		t.Error(err)
	}
	verdicts = []check.Verdict{{Name: "bank", Violations: []string{"money is lost"}}}
	if err := runCases(t.Context(), "cases.txt", run, io.Discard); !errors.Is(err, errFound) {
		t.Errorf("got %v for a failing case", err)
	}
}

// Claim: a saved case must name its seed and its faults, because it would otherwise change between runs
// or with the kinds of faults.
func TestParseCases_NeedsAScript(t *testing.T) {
	for _, text := range []string{"", "-seed 1", "-seed 1 -faults cut-one", "-faults cut-one@1s+1s"} {
		if _, err := parseCases(text); err == nil {
			t.Errorf("%q: no error", text)
		}
	}
}

// Claim: a run does not fail just because its clients wrote or restored no archive.
func TestFindings_NoArchiveIsNoFailure(t *testing.T) {
	o := outcome{Verdicts: []check.Verdict{check.Archives(nil, nil, nil), check.Unarchived(nil, nil)}}
	if found := o.findings(); len(found) > 0 {
		t.Errorf("found %+v", found)
	}
}

// Claim: a planted bug counts as caught only if one of the checkers that it lists reports it.
func TestDetectedBy(t *testing.T) {
	m := mutant.Mutant{By: []string{"archives", "does not reach the last event"}}
	for _, tt := range []struct {
		verdict check.Verdict
		finds   bool
	}{
		{check.Verdict{Name: "archives", Checked: 1, Violations: []string{"x"}}, true},
		{check.Verdict{Name: "watcher at n1 does not reach the last event", Violations: []string{"x"}}, true},
		{check.Verdict{Name: "restores from archives", Checked: 1, Violations: []string{"x"}}, false},
		{check.Verdict{Name: "archives", Inconclusive: "x"}, false},
	} {
		if by := detectedBy(m, outcome{Verdicts: []check.Verdict{tt.verdict}}); (by != "") != tt.finds {
			t.Errorf("%+v: found by %q", tt.verdict, by)
		}
	}
}
