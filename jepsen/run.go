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

// Plan is what is to be run.
type Plan struct {
	Seed     uint64
	Duration time.Duration
	Nodes    int
	// Clients of each workload.
	Clients int
	// Workloads and Faults by name; none of them is all, and the fault "none" none.
	Workloads []string
	Faults    []string
	Program   string
	// Given: the program was not built from this checkout.
	Given bool
	// Previous is a program of an older version, "" for none.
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

// Run runs it. The report is of as much as came about.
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
	defer func() { _ = end() }() // after a panic
	report.Level = level(r)
	run := &run{Plan: p, rig: r, recorder: recorder, report: report, trial: &runner.Trial{
		Seed: p.Seed, Cluster: rigged{r}, Recorder: recorder, Log: p.Log, Clients: p.Clients, Crewed: true, Token: r.Token, Stranger: r.Stranger(),
	}}
	if r.Resource, err = clientproc.StartResource(ctx, p.Dir, recorder); err == nil {
		err = run.all(ctx)
	}
	err = errors.Join(err, end()) // before the checks, which take all of the machine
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

// guarded reports whether clients have to prove who they are: in all runs with identities, which an older
// program does not know.
func (p *Plan) guarded() bool {
	return p.Previous == "" && (len(p.Workloads) == 0 || slices.Contains(p.Workloads, workload.IdentitiesName))
}

// level says what of a rig can be spoilt.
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

// run is a plan while its cluster runs.
type run struct {
	*Plan

	rig      *testcluster.Rig
	recorder *history.Recorder
	report   *Report
	trial    *runner.Trial
	// others are the verdicts that the trial does not make.
	others []check.Verdict
}

// all lets clients work while there are faults, and looks at what there is in the end.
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

// check judges what was recorded.
func (r *run) check(ops []history.Op) error {
	r.Log.Info("checking", "operations", len(ops))
	panics, err := panicsOf(r.rig)
	r.report.Verdicts = slices.Concat(r.trial.Check(ops, r.damaged()), []check.Verdict{panics}, r.others)
	return err
}

// panicsOf looks for calls that have panicked, of which a client is told little.
func panicsOf(r *testcluster.Rig) (check.Verdict, error) {
	found, logs, err := r.Panics()
	return check.Verdict{Name: "no call has panicked", Checked: logs, Violations: found[:min(len(found), 20)]}, err
}

// damaged returns when files were damaged, on the clock of the history.
func (r *run) damaged() (spans []check.Span) {
	at := func(t time.Time) time.Duration { return r.recorder.Now() - time.Since(t) }
	for _, d := range r.rig.Damages() {
		spans = append(spans, check.Span{Begin: at(d.Begin), End: at(d.End)})
	}
	return spans
}

// choose makes the workloads, and the nemesis of the faults that can be injected
// here.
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

// faults starts the processes of clients, and lets faults happen until working ends.
func (r *run) faults(ctx, working context.Context, n *nemesis.Nemesis) error {
	err := r.startCrews()
	// The calm start gives every checker something to check, even if the faults leave no majority afterwards.
	if err == nil && async.Sleep(working, min(r.Duration/5, 6*time.Second)) {
		err = n.Run(working)
	}
	return errors.Join(err, r.closeCrews(ctx))
}

// crewed reports whether some clients are processes of their own: not those that
// share what they know.
func (r *run) crewed() bool {
	return r.Clients > 1 && slices.ContainsFunc(r.trial.Workloads, func(w workload.Workload) bool {
		_, together := w.(workload.Together)
		return !together
	})
}

// noteBegun records when processes of nodes have begun or gone on, for who judges what they did then.
func (r *run) noteBegun() {
	for i, endpoint := range r.rig.Endpoints() {
		for _, at := range r.rig.Begun(i) {
			r.recorder.Add(history.Op{
				Kind: history.Begun, Agent: workload.IdentitiesName + "/", Node: endpoint, Call: r.recorder.Now() - time.Since(at), Outcome: history.OK,
			})
		}
	}
}

// startCrews starts the processes of clients, each with one of every workload.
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
