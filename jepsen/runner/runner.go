// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package runner is the course of one run, for a cluster of processes and for a simulated one:
// watchers begin, clients work while faults happen, the cluster recovers, and checkers judge.
package runner

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// RecoverTime is how long a cluster may take to serve once all faults are over.
const RecoverTime = 30 * time.Second

// Cluster is the cluster on trial.
type Cluster interface {
	// Nodes returns the nodes that the cluster is to have.
	Nodes() []Node
	// Ready waits until all nodes are ready, and starts those that have ended.
	Ready(ctx context.Context) error
	// Metric asks node i for one of its metrics.
	Metric(ctx context.Context, i int, name string) (float64, error)
}

// Node is a node's name and its addresses for clients. API is "" if the node has no HTTP API.
type Node struct{ Name, Client, API string }

// Trial is one run. Call Watch, Work, Inspect and Check in this order; after an error, only Check.
type Trial struct {
	Seed     uint64
	Cluster  Cluster
	Recorder *history.Recorder
	Log      *slog.Logger
	// Site is given to clients. Work fills in the id of the cluster.
	Site      workload.Site
	Workloads []workload.Workload
	// Clients is the number of clients of each workload.
	Clients int
	// Crewed leaves every second client to the caller, except in workloads that are [workload.Together].
	Crewed bool
	// Samples bounds the old versions whose content each node gives in the end; 0 leaves that to a time.
	Samples int
	// Token is for clients of the HTTP API; "" if the cluster is open to all.
	Token string
	// Stranger is a node of another cluster that most clients also know; "" for none.
	Stranger string

	watchers map[string]*workload.Watcher
	// last is the revision up to which all watchers were told.
	last hawser.Revision
	// complete: the workloads have recorded what there is in the end. What was seen of the
	// nodes after that is in the others, as far as it was.
	complete bool
	final    check.Final
	told     map[string][]check.Told
	others   []check.Verdict
}

// Dial returns a client of the whole cluster that may do everything.
func (t *Trial) Dial() (*client.Client, error) { return t.dial(workload.Harness, t.endpoints()) }

func (t *Trial) dial(id int, endpoints []string) (*client.Client, error) {
	return client.Dial(client.Config{Endpoints: endpoints, Instance: workload.Instance(), Files: t.Site.Files, DialOptions: t.Site.Through(id)})
}

func (t *Trial) endpoints() (all []string) {
	for _, n := range t.Cluster.Nodes() {
		all = append(all, n.Client)
	}
	return all
}

// Check judges the history; damaged is when files of nodes were damaged. If the run did not come to
// its end, Check returns only the verdicts that need no end.
func (t *Trial) Check(ops []history.Op, damaged []check.Span) []check.Verdict {
	verdicts := []check.Verdict{check.Revisions(ops), check.Times(ops, t.Recorder.Began()), check.Corrupt(ops, damaged)}
	if !t.complete {
		verdicts = append(verdicts, check.Linearizable(of("register", ops), workload.SearchTime))
		return slices.DeleteFunc(verdicts, func(v check.Verdict) bool { return v.Checked == 0 })
	}
	if t.has("leases", "claims", "locks", "semaphores", "pools") {
		var watchers []int
		for i := range t.Cluster.Nodes() {
			watchers = append(watchers, watcherID(i))
		}
		verdicts = append(verdicts, check.Holds(ops, watchers, uint64(t.last)))
	}
	if leases := check.Leases(ops); t.has("leases") || leases.Checked > 0 { // those of others expire by chance
		verdicts = append(verdicts, leases)
	}
	for _, w := range t.Workloads {
		verdicts = append(verdicts, w.Check(of(w.Name(), ops), t.final.Below(w.Name()))...)
	}
	return append(append(verdicts, check.Replicas(t.final), check.Watches(t.told, t.final)), t.others...)
}

// has reports whether one of these workloads runs.
func (t *Trial) has(names ...string) bool {
	return slices.ContainsFunc(t.Workloads, func(w workload.Workload) bool { return slices.Contains(names, w.Name()) })
}

// of returns the operations of a workload.
func of(name string, ops []history.Op) []history.Op {
	return slices.DeleteFunc(slices.Clone(ops), func(op history.Op) bool { return !strings.HasPrefix(op.Agent, name+"/") })
}

// ShownError is what the cluster has shown by what it does, and no client: it does not
// recover, a node neither serves nor refuses, or goes on though it must not.
type ShownError struct {
	What string
	Err  error // nil for none
}

// Error implements error.
func (e *ShownError) Error() string {
	if e.Err == nil {
		return e.What
	}
	return fmt.Sprintf("%s: %v", e.What, e.Err)
}

// Unwrap returns the cause.
func (e *ShownError) Unwrap() error { return e.Err }
