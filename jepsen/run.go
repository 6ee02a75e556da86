// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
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

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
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
	r, err := testcluster.Start(ctx, p.clusterConfig())
	if err != nil {
		_, closeErr := recorder.Close()
		return report, errors.Join(err, closeErr)
	}
	end := sync.OnceValue(func() error { return r.Close(ctx) })
	defer func() { _ = end() }() // in case of a panic
	report.Level = describeCluster(r)
	if runner.FloorOf(p.Seed) != 0 {
		report.Level += ", in an aged namespace"
	}
	run := &run{Plan: p, cluster: r, recorder: recorder, report: report, runner: &runner.Runner{
		Seed: p.Seed, Cluster: clusterAdapter{r}, Recorder: recorder, Log: p.Log, Clients: p.Clients, ExternalClients: true, Token: r.Token, ForeignNode: r.ForeignNode(),
		IsUpgrade: p.Previous != "",
	}}
	r.Watchdog.Expect("the watchers and clients to start", time.Duration(p.Nodes+2)*runner.RecoverTime+runner.HoldTime)
	if r.Resource, err = clientproc.StartResource(ctx, p.Dir, recorder); err == nil {
		err = run.execute(ctx)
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

func (p *Plan) clusterConfig() testcluster.Config {
	return testcluster.Config{
		Program: p.Program, Previous: p.Previous, Dir: p.Dir, Nodes: p.Nodes, Seed: p.Seed, Log: p.Log, Secure: p.needsAuth(),
	}
}

// needsAuth reports whether clients must authenticate. They must in every run that includes the
// identities workload.
func (p *Plan) needsAuth() bool {
	return len(p.Workloads) == 0 || slices.Contains(p.Workloads, workload.IdentitiesName)
}

// describeCluster describes the network, disks, clocks and security of the cluster, which determine the
// possible faults.
func describeCluster(r *testcluster.Cluster) string {
	level := "joined by " + r.Joined
	if r.WithoutDisks == "" {
		level += ", with fault-injecting disks"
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

	cluster  *testcluster.Cluster
	recorder *history.Recorder
	report   *Report
	runner   *runner.Runner
	// others holds the results of the checks that this run performs itself, in addition to those of
	// the runner.
	others []check.Verdict
}

// These timeouts cover phases of several steps, most of which may take runner.RecoverTime.
const (
	// recordTime is how long a client tries to record an effect's result, also after its context has ended.
	recordTime  = 5 * time.Minute
	drainTime   = max(recordTime, workload.DrainTime+4*runner.RecoverTime)
	inspectTime = 6 * runner.RecoverTime
)

// execute runs the workloads under faults, and then inspects the final state.
func (r *run) execute(ctx context.Context) error {
	n, err := r.choose()
	if err != nil {
		return errors.Join(err, r.cluster.Resource.Close(ctx))
	}
	if err := r.runner.Age(ctx); err != nil {
		return errors.Join(err, r.cluster.Resource.Close(ctx))
	}
	stop, err := r.runner.Watch(ctx)
	defer stop()
	if err == nil {
		err = r.runner.Work(ctx, r.Duration, func(working context.Context) error { return r.faults(ctx, working, n) })
	}
	r.report.Events = n.Events()
	r.recordNodeStarts()
	if err = errors.Join(err, r.cluster.Resource.Close(ctx)); err != nil {
		return err
	}
	r.cluster.Watchdog.Expect("the final state and the digests of the nodes", inspectTime)
	if err := r.runner.Inspect(ctx); err != nil {
		return r.cluster.Watchdog.Wrap(err)
	}
	r.cluster.Watchdog.Expect("the events of the other cluster", runner.RecoverTime)
	v, err := r.checkForeignCluster(ctx)
	if err == nil {
		r.others = append(r.others, v)
	}
	return err
}

// check runs the checkers on the recorded history.
func (r *run) check(ops []history.Op) error {
	r.Log.Info("checking", "operations", len(ops))
	panics, err := checkPanics(r.cluster)
	r.report.Verdicts = slices.Concat(r.runner.Check(ops, r.damaged()), []check.Verdict{panics}, r.others)
	return err
}

// checkPanics searches the nodes' logs for calls that panicked, because clients see only a generic
// error.
func checkPanics(r *testcluster.Cluster) (check.Verdict, error) {
	found, logs, err := r.Panics()
	return check.Verdict{Name: "no call has panicked", Checked: logs, Violations: found[:min(len(found), 20)]}, err
}

// damaged returns the intervals in which files were damaged, on the history's clock.
func (r *run) damaged() (spans []check.Span) {
	at := func(t time.Time) time.Duration { return r.recorder.Now() - time.Since(t) }
	for _, d := range r.cluster.Damages() {
		spans = append(spans, check.Span{Begin: at(d.Begin), End: at(d.End)})
	}
	return spans
}

// choose creates the workloads, and a nemesis with the faults that this machine can inject.
func (r *run) choose() (*nemesis.Nemesis, error) {
	r.runner.Site = workload.Site{Resource: r.cluster.Resource.Socket, Files: r.cluster.Files, AuthorityKey: r.cluster.AuthorityKey, Nodes: r.cluster.Endpoints()}
	r.runner.Site.Floor = runner.FloorOf(r.Seed)
	for _, w := range workload.All(r.recorder, r.runner.Site) {
		if len(r.Workloads) == 0 || slices.Contains(r.Workloads, w.Name()) {
			r.runner.Workloads = append(r.runner.Workloads, w)
		}
	}
	if len(r.runner.Workloads) == 0 || len(r.Workloads) > len(r.runner.Workloads) {
		return nil, fmt.Errorf("unknown workload in %q", strings.Join(r.Workloads, ","))
	}
	n := &nemesis.Nemesis{Cluster: r.cluster, Rng: rand.New(rand.NewPCG(r.Seed, 1)), Now: r.recorder.Now, Log: r.Log}
	if len(r.Faults) == 1 && r.Faults[0] == "none" {
		return n, nil
	}
	faults, err := nemesis.Choose(r.Faults)
	if err != nil {
		return nil, err
	}
	for _, f := range faults {
		if f.Network && r.cluster.Network == nil || f.Disks && r.cluster.WithoutDisks != "" || f.Clocks && r.cluster.WithoutClocks != "" ||
			f.Clients && !r.usesClientProcesses() || f.Previous && r.cluster.Previous == "" {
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
	err := r.startClientProcesses()
	// The first part of the run has no faults. This gives every checker something to check, even if
	// the faults later leave no majority.
	if err == nil && async.Sleep(working, min(r.Duration/5, 6*time.Second)) {
		err = n.Run(ctx, working)
	}
	r.cluster.Watchdog.Expect("the clients to stop, and the workloads to finish", drainTime)
	return errors.Join(err, r.stopClientProcesses(ctx))
}

// usesClientProcesses reports whether some clients run in separate processes. Clients that share
// memory with each other always run in this process.
func (r *run) usesClientProcesses() bool {
	return r.Clients > 1 && slices.ContainsFunc(r.runner.Workloads, func(w workload.Workload) bool {
		_, together := w.(workload.Together)
		return !together
	})
}

// recordNodeStarts records when each node process started or resumed, for the identities checker.
func (r *run) recordNodeStarts() {
	for i, endpoint := range r.cluster.Endpoints() {
		for _, at := range r.cluster.Begun(i) {
			r.recorder.Add(history.Op{
				Kind: history.Begun, Agent: workload.IdentitiesName + "/", Node: endpoint, Call: r.recorder.Now() - time.Since(at), Outcome: history.OK,
			})
		}
	}
}

// startClientProcesses starts the client processes. Each runs one client of every workload.
func (r *run) startClientProcesses() error {
	if !r.usesClientProcesses() {
		return nil
	}
	for turn := 1; turn < r.Clients; turn += 2 {
		task := clientproc.Task{Seed: r.Seed, Site: r.runner.Site}
		for i, w := range r.runner.Workloads {
			if _, ok := w.(workload.Together); !ok {
				id, know := r.runner.Member(i, turn)
				task.Members = append(task.Members, clientproc.Member{ID: id, Workload: w.Name(), Endpoints: know})
			}
		}
		c := clientproc.New(fmt.Sprintf("crew-%d", turn/2+1), r.Dir, task, r.recorder)
		r.cluster.ClientProcesses = append(r.cluster.ClientProcesses, c)
		if err := c.Start(); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) stopClientProcesses(ctx context.Context) error {
	errs := make([]error, len(r.cluster.ClientProcesses))
	var all sync.WaitGroup
	for i, c := range r.cluster.ClientProcesses {
		all.Go(func() { errs[i] = c.Close(ctx) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// clusterAdapter adapts a test cluster to runner.Cluster.
type clusterAdapter struct{ rig *testcluster.Cluster }

// Nodes implements runner.Cluster.
func (r clusterAdapter) Nodes() (nodes []runner.Node) {
	for _, n := range r.rig.Nodes()[:r.rig.Size()] {
		nodes = append(nodes, runner.Node{Name: n.Name, Client: n.Client, API: n.HTTP})
	}
	return nodes
}

// Metric implements runner.Cluster.
func (r clusterAdapter) Metric(ctx context.Context, i int, name string) (float64, error) {
	value, err := r.rig.Metric(ctx, i, name)
	if err != nil && !r.rig.Running(i) {
		err = cmp.Or(r.rig.Explain(i), err)
	}
	return value, err
}

// Ready implements runner.Cluster. While it waits, it restarts nodes that exit because of an
// earlier disk fault.
func (r clusterAdapter) Ready(ctx context.Context) error {
	for {
		if err := r.rig.Revive(); err != nil {
			return err
		}
		waiting, cancel := context.WithTimeout(ctx, 2*time.Second)
		err := r.rig.ReadyAll(waiting)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// checkForeignCluster checks that no client wrote to the foreign cluster, even when the client's
// own cluster failed. The foreign cluster is a second, unrelated cluster, whose node appears in the
// endpoint lists of some clients.
func (r *run) checkForeignCluster(ctx context.Context) (check.Verdict, error) {
	v := check.Verdict{Name: "clients stay with their cluster"}
	for i := range r.runner.Workloads {
		for turn := range r.Clients {
			if _, know := r.runner.Member(i, turn); slices.Contains(know, r.cluster.ForeignNode()) {
				v.Checked++
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, runner.RecoverTime)
	defer cancel()
	conn, err := workload.DialNode(r.runner.Site, r.cluster.ForeignNode())
	if err != nil {
		return v, err
	}
	defer func() { _ = conn.Close() }()
	status, err := conn.Cluster().Status(ctx)
	if err != nil {
		return v, fmt.Errorf("status of the other cluster: %w", err)
	}
	for batch, err := range conn.Watch(ctx, client.After(hawser.Cursor{Generation: status.Generation})) {
		if err != nil {
			return v, fmt.Errorf("events of the other cluster: %w", err)
		}
		for _, e := range batch.Events {
			if !e.Name.IsZero() && len(v.Violations) < maxEvents {
				v.Violations = append(v.Violations, fmt.Sprintf("%s of %s at the other cluster", e.Kind, e.Name))
			}
		}
		if batch.Cursor.Revision >= status.Revision {
			break
		}
	}
	return v, nil
}

// maxEvents is the max number of the foreign cluster's events that a verdict lists.
const maxEvents = 10
