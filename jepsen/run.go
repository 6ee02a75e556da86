// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/clientproc"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/nemesis"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/testcluster"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// Plan configures a run.
type Plan struct {
	Seed     uint64
	Duration time.Duration
	Nodes    int
	// Clients is the number of clients per workload.
	Clients int
	// Workloads and Faults select by name; an empty list selects all. The fault "none" disables
	// faults.
	Workloads []string
	Faults    []string
	Program   string
	// Given is true if Program was not built from this checkout.
	Given bool
	// Previous is the executable of an older version, or "".
	Previous string
	Dir      string
	Log      *slog.Logger
}

// Again returns the flags that repeat the run.
func (p *Plan) Again() string {
	flags := fmt.Sprintf("-seed %d -duration %s -nodes %d -clients %d", p.Seed, p.Duration, p.Nodes, p.Clients)
	if len(p.Workloads) > 0 {
		flags += " -workloads " + strings.Join(p.Workloads, ",")
	}
	if len(p.Faults) > 0 {
		flags += " -faults " + strings.Join(p.Faults, ",")
	}
	if p.Given {
		flags += " -program " + p.Program
	}
	if p.Previous != "" {
		flags += " -previous " + p.Previous
	}
	return flags
}

// Run executes the plan. After an error, the report covers the part that did run.
func (p *Plan) Run(ctx context.Context) (report *Report, err error) {
	report = &Report{Plan: p.Again(), Seed: p.Seed}
	recorder, err := history.Create(filepath.Join(p.Dir, "history.jsonl"))
	if err != nil {
		return report, err
	}
	r, err := testcluster.Start(ctx, p.rig())
	if err != nil {
		_, closeErr := recorder.Close()
		return report, errors.Join(err, closeErr)
	}
	end := sync.OnceValue(func() error { return r.Close(ctx) })
	defer func() { _ = end() }() // in case of a panic
	report.Level = level(r)
	run := &run{Plan: p, rig: r, recorder: recorder, report: report, trial: &runner.Trial{
		Seed: p.Seed, Cluster: rigged{r}, Recorder: recorder, Log: p.Log, Clients: p.Clients, Crewed: true, Token: r.Token, Stranger: r.Stranger(),
	}}
	if r.Resource, err = clientproc.StartResource(ctx, p.Dir, recorder); err == nil {
		err = run.all(ctx)
	}
	err = errors.Join(err, end()) // stop the cluster first, because the checks use all CPUs
	ops, closeErr := recorder.Close()
	report.Ops = ops
	err = errors.Join(err, closeErr)
	if ctx.Err() == nil {
		err = errors.Join(err, run.check(ops))
	}
	if err != nil {
		report.Failure = err.Error()
	}
	return report, errors.Join(err, report.Write(p.Dir))
}

func (p *Plan) rig() testcluster.Config {
	return testcluster.Config{
		Program: p.Program, Previous: p.Previous, Dir: p.Dir, Nodes: p.Nodes, Seed: p.Seed, Log: p.Log, Secure: p.guarded(),
	}
}

// guarded reports whether clients must authenticate. They must in every run that includes the
// identities workload, unless the run starts with an older version, which may not support it.
func (p *Plan) guarded() bool {
	return p.Previous == "" && (len(p.Workloads) == 0 || slices.Contains(p.Workloads, workload.IdentitiesName))
}

// level describes the network, disks, clocks and security of the cluster, which determine the
// possible faults.
func level(r *testcluster.Rig) string {
	level := "joined by " + r.Joined
	if r.WithoutDisks == "" {
		level += ", with disks of our own"
	} else {
		level += ", with the machine's disk (" + r.WithoutDisks + ")"
	}
	if r.Token != "" {
		level += ", with TLS and access control"
	}
	if r.WithoutClocks != "" {
		level += ", with the machine's clock (" + r.WithoutClocks + ")"
	}
	return level
}

// run is the state of a plan while its cluster is running.
type run struct {
	*Plan

	rig      *testcluster.Rig
	recorder *history.Recorder
	report   *Report
	trial    *runner.Trial
	// others holds the verdicts that do not come from the runner.
	others []check.Verdict
}

// all runs the workloads under faults, and then inspects the final state.
func (r *run) all(ctx context.Context) error {
	n, err := r.choose()
	if err != nil {
		return errors.Join(err, r.rig.Resource.Close(ctx))
	}
	stop, err := r.trial.Watch(ctx)
	defer stop()
	if err == nil {
		err = r.trial.Work(ctx, r.Duration, func(working context.Context) error { return r.faults(ctx, working, n) })
	}
	r.report.Events = n.Events()
	r.noteBegun()
	if err = errors.Join(err, r.rig.Resource.Close(ctx)); err != nil {
		return err
	}
	if err := r.trial.Inspect(ctx); err != nil {
		return err
	}
	v, err := r.strangers(ctx)
	if err == nil {
		r.others = append(r.others, v)
	}
	return err
}

// check runs the checkers on the recorded history.
func (r *run) check(ops []history.Op) error {
	r.Log.Info("checking", "operations", len(ops))
	panics, err := panicsOf(r.rig)
	r.report.Verdicts = slices.Concat(r.trial.Check(ops, r.damaged()), []check.Verdict{panics}, r.others)
	return err
}

// panicsOf searches the nodes' logs for calls that panicked, because clients see only a generic
// error.
func panicsOf(r *testcluster.Rig) (check.Verdict, error) {
	found, logs, err := r.Panics()
	return check.Verdict{Name: "no call has panicked", Checked: logs, Violations: found[:min(len(found), 20)]}, err
}

// damaged returns the intervals in which files were damaged, on the history's clock.
func (r *run) damaged() (spans []check.Span) {
	at := func(t time.Time) time.Duration { return r.recorder.Now() - time.Since(t) }
	for _, d := range r.rig.Damages() {
		spans = append(spans, check.Span{Begin: at(d.Begin), End: at(d.End)})
	}
	return spans
}

// choose creates the workloads, and a nemesis with the faults that this machine can inject.
func (r *run) choose() (*nemesis.Nemesis, error) {
	r.trial.Site = workload.Site{Resource: r.rig.Resource.Socket, Files: r.rig.Files, AuthorityKey: r.rig.AuthorityKey, Nodes: r.rig.Endpoints()}
	for _, w := range workload.All(r.recorder, r.trial.Site) {
		switch {
		case len(r.Workloads) > 0 && !slices.Contains(r.Workloads, w.Name()):
		case w.Name() == workload.IdentitiesName && !r.guarded() && len(r.Workloads) == 0:
			r.report.Skipped = append(r.report.Skipped, "the workload "+w.Name())
		default:
			r.trial.Workloads = append(r.trial.Workloads, w)
		}
	}
	if len(r.trial.Workloads) == 0 || len(r.Workloads) > len(r.trial.Workloads) {
		return nil, fmt.Errorf("not all of %q are workloads", strings.Join(r.Workloads, ","))
	}
	n := &nemesis.Nemesis{Rig: r.rig, Rng: rand.New(rand.NewPCG(r.Seed, 1)), Now: r.recorder.Now, Log: r.Log}
	if len(r.Faults) == 1 && r.Faults[0] == "none" {
		return n, nil
	}
	faults, err := nemesis.Choose(r.Faults)
	if err != nil {
		return nil, err
	}
	for _, f := range faults {
		if f.Network && r.rig.Network == nil || f.Disks && r.rig.WithoutDisks != "" || f.Clocks && r.rig.WithoutClocks != "" ||
			f.Clients && !r.crewed() || f.Previous && r.rig.Previous == "" {
			r.report.Skipped = append(r.report.Skipped, f.Name)
			continue
		}
		n.Faults = append(n.Faults, f)
		r.report.Possible = append(r.report.Possible, f.Name)
	}
	return n, nil
}

// faults starts the client processes, and injects faults until working is done.
func (r *run) faults(ctx, working context.Context, n *nemesis.Nemesis) error {
	err := r.startCrews()
	// The calm start gives every checker something to check, even if the faults leave no majority afterwards.
	if err == nil && async.Sleep(working, min(r.Duration/5, 6*time.Second)) {
		err = n.Run(working)
	}
	return errors.Join(err, r.closeCrews(ctx))
}

// crewed reports whether some clients run in separate processes. Clients that share memory with
// each other cannot.
func (r *run) crewed() bool {
	return r.Clients > 1 && slices.ContainsFunc(r.trial.Workloads, func(w workload.Workload) bool {
		_, together := w.(workload.Together)
		return !together
	})
}

// noteBegun records when each node process started or resumed, for the identities checker.
func (r *run) noteBegun() {
	for i, endpoint := range r.rig.Endpoints() {
		for _, at := range r.rig.Begun(i) {
			r.recorder.Add(history.Op{
				Kind: history.Begun, Agent: workload.IdentitiesName + "/", Node: endpoint, Call: r.recorder.Now() - time.Since(at), Outcome: history.OK,
			})
		}
	}
}

// startCrews starts the client processes. Each runs one client of every workload.
func (r *run) startCrews() error {
	if !r.crewed() {
		return nil
	}
	for turn := 1; turn < r.Clients; turn += 2 {
		task := clientproc.Task{Seed: r.Seed, Site: r.trial.Site}
		for i, w := range r.trial.Workloads {
			if _, ok := w.(workload.Together); !ok {
				id, know := r.trial.Member(i, turn)
				task.Members = append(task.Members, clientproc.Member{ID: id, Workload: w.Name(), Know: know})
			}
		}
		c := clientproc.New(fmt.Sprintf("crew-%d", turn/2+1), r.Dir, task, r.recorder)
		r.rig.Crews = append(r.rig.Crews, c)
		if err := c.Start(); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) closeCrews(ctx context.Context) error {
	errs := make([]error, len(r.rig.Crews))
	var all sync.WaitGroup
	for i, c := range r.rig.Crews {
		all.Go(func() { errs[i] = c.Close(ctx) })
	}
	all.Wait()
	return errors.Join(errs...)
}
