// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package runner drives one run against a real or simulated cluster: it starts watchers, runs
// clients under faults, waits for the cluster to recover, and runs the checkers.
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

// RecoverTime is the max time for a cluster to serve again after all faults are healed.
const RecoverTime = 30 * time.Second

// ResponseTime is the max time for a healthy node to respond to the harness. On a busy machine a response
// can take seconds, and a shorter timeout would then fail every attempt of a poll.
const ResponseTime = 10 * time.Second

// Cluster is the cluster under test.
type Cluster interface {
	// Nodes returns the intended members of the cluster.
	Nodes() []Node
	// Ready restarts nodes that have exited, and waits until all nodes are ready.
	Ready(ctx context.Context) error
	// Metric asks node i for one of its metrics.
	Metric(ctx context.Context, i int, name string) (float64, error)
}

// Node is a node's name and its addresses for clients. API is "" if the node has no HTTP API.
type Node struct{ Name, Client, API string }

// Runner runs the clients and checkers of one test run. Call Age, Watch, Work, Inspect and Check in
// this order. After an error, call only Check.
type Runner struct {
	Seed     uint64
	Cluster  Cluster
	Recorder *history.Recorder
	Log      *slog.Logger
	// Site describes the cluster to clients. [Runner.Work] fills in its cluster ID.
	Site      workload.Site
	Workloads []workload.Workload
	// Clients is the number of clients of each workload.
	Clients int
	// ExternalClients means that the caller runs every second client, and the Runner runs the
	// others. It does not apply to workloads that implement [workload.Together].
	ExternalClients bool
	// Samples is the max number of old versions to read from each node at the end. If it is 0, only
	// time and size limit the reads.
	Samples int
	// Token authenticates HTTP clients. It is "" without access control.
	Token string
	// ForeignNode is the address of a node that belongs to another cluster, or "". Most clients
	// have this address among their endpoints.
	ForeignNode string
	// IsUpgrade is set if the cluster starts with an earlier release.
	IsUpgrade bool

	watchers map[string]*workload.Watcher
	// last is the revision that all watchers have reached.
	last hawser.Revision
	// complete is true once the workloads have recorded their final state. The fields below hold
	// the results of Inspect, which are partial if Inspect failed.
	complete  bool
	final     check.Final
	delivered map[string][]check.Delivery
	others    []check.Verdict
}

// Dial returns an administrator's client of the whole cluster.
func (t *Runner) Dial() (*client.Client, error) { return t.dial(workload.Harness, t.endpoints()) }

func (t *Runner) dial(id int, endpoints []string) (*client.Client, error) {
	return client.Dial(client.Config{
		Endpoints: endpoints, Instance: workload.Instance(), Namespace: t.Site.Namespace, Files: t.Site.Files, DialOptions: t.Site.Through(id),
	})
}

func (t *Runner) endpoints() (all []string) {
	for _, n := range t.Cluster.Nodes() {
		all = append(all, n.Client)
	}
	return all
}

// Check runs the checkers on the history. damaged lists the intervals in which files were damaged.
// If the run did not complete, Check returns only the verdicts that need no final state.
func (t *Runner) Check(ops []history.Op, damaged []check.Span) []check.Verdict {
	verdicts := []check.Verdict{check.Revisions(ops), check.Times(ops, t.Recorder.Began()), check.Corrupt(ops, damaged)}
	if creations := check.Creations(ops); creations.Checked > 0 || !t.IsUpgrade { // an upgrade may end with the run
		verdicts = append(verdicts, creations)
	}
	if !t.complete {
		verdicts = append(verdicts, check.Linearizable(of("register", ops), workload.SearchTime))
		return slices.DeleteFunc(verdicts, func(v check.Verdict) bool { return v.Checked == 0 })
	}
	if t.has("leases", "claims", "locks", "semaphores", "pools", workload.QueuesName) {
		var watchers []int
		for i := range t.Cluster.Nodes() {
			watchers = append(watchers, watcherID(i))
		}
		verdicts = append(verdicts, check.Holds(ops, watchers, uint64(t.last)))
	}
	if leases := check.Leases(ops); t.has("leases") || leases.Checked > 0 { // in other workloads, leases expire only by chance
		verdicts = append(verdicts, leases)
	}
	for _, w := range t.Workloads {
		verdicts = append(verdicts, w.Check(of(w.Name(), ops), t.final.Below(w.Name()))...)
	}
	return append(append(verdicts, check.Replicas(t.final), check.Watches(t.delivered, t.final)), t.others...)
}

// has reports whether one of these workloads runs.
func (t *Runner) has(names ...string) bool {
	return slices.ContainsFunc(t.Workloads, func(w workload.Workload) bool { return slices.Contains(names, w.Name()) })
}

// of returns the operations of a workload.
func of(name string, ops []history.Op) []history.Op {
	return slices.DeleteFunc(slices.Clone(ops), func(op history.Op) bool { return !strings.HasPrefix(op.Agent, name+"/") })
}

// BehaviorError is a violation seen in the cluster's own behavior instead of in a client's history:
// the cluster does not recover, a node neither serves nor refuses to run, or a node keeps running
// when it must stop.
type BehaviorError struct {
	What string
	Err  error // may be nil
}

// Error implements error.
func (e *BehaviorError) Error() string {
	if e.Err == nil {
		return e.What
	}
	return fmt.Sprintf("%s: %v", e.What, e.Err)
}

// Unwrap returns the cause.
func (e *BehaviorError) Unwrap() error { return e.Err }
