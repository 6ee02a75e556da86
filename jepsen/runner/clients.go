// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/httpclient"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// watcherID returns the client ID of a node's watcher in the history.
func watcherID(node int) int { return -1 - node }

// Watch starts a watcher at every node, and waits until all watches are established. The caller
// must call stop, even after an error.
func (t *Runner) Watch(ctx context.Context) (stop func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	stop = func() { cancel(); group.Wait() }
	t.watchers = map[string]*workload.Watcher{}
	for i, node := range t.Cluster.Nodes() {
		conn, err := t.dial(watcherID(i), []string{node.Client})
		if err != nil {
			return stop, err
		}
		w, name := workload.NewWatcher(conn, watcherID(i), t.Recorder), "at "+node.Name
		t.watchers[name] = w
		group.Go(func() {
			defer func() { _ = conn.Close() }()
			if err := w.Run(ctx); err != nil {
				t.Log.Error("a watch ended", "watcher", name, "error", err)
			}
		})
		beginning, cancel := context.WithTimeout(ctx, RecoverTime)
		_, err = w.Deliveries(beginning, 0)
		cancel()
		if err != nil {
			return stop, fmt.Errorf("watch %s: %w", name, err)
		}
	}
	return stop, nil
}

// Work runs the clients for the given duration, and calls faults meanwhile. When its context is
// done, faults must heal all faults and return. The workloads then record their final state.
func (t *Runner) Work(ctx context.Context, duration time.Duration, faults func(context.Context) error) error {
	if err := t.prepare(ctx); err != nil {
		return err
	}
	working, cancel := context.WithTimeout(ctx, duration)
	var clients sync.WaitGroup
	t.startClients(working, &clients)
	clients.Go(func() { t.createNewcomers(working) })
	err := faults(working)
	cancel()
	clients.Wait()
	if err != nil {
		return err
	}
	return t.finish(ctx)
}

func (t *Runner) prepare(ctx context.Context) error {
	all, err := t.Dial()
	if err != nil {
		return err
	}
	defer func() { _ = all.Close() }()
	status, err := all.Cluster().Status(ctx)
	if err != nil {
		return err
	}
	t.Site.Cluster = status.ClusterID
	if err := t.preparePast(ctx, all); err != nil {
		return fmt.Errorf("prepare the past: %w", err)
	}
	for _, w := range t.Workloads {
		if err := w.Prepare(ctx, all); err != nil {
			return fmt.Errorf("prepare %s: %w", w.Name(), err)
		}
	}
	return nil
}

// Member returns the ID and the endpoints of one client of a workload. i is the index of the
// workload, and turn is the index of the client. Every third client has a single endpoint. The
// other clients list all nodes, plus [Runner.ForeignNode] at a varying position.
func (t *Runner) Member(i, turn int) (id int, endpoints []string) {
	endpoints = t.endpoints()
	switch {
	case turn%3 == 0:
		endpoints = endpoints[(i+turn/3)%len(endpoints):][:1]
	case t.ForeignNode != "":
		endpoints = slices.Insert(endpoints, (i+turn)%(len(endpoints)+1), t.ForeignNode)
	}
	return 100*i + turn, endpoints
}

func (t *Runner) rng(id int) *rand.Rand { return rand.New(rand.NewPCG(t.Seed, uint64(id)+2)) }

func (t *Runner) startClients(ctx context.Context, group *sync.WaitGroup) {
	start := func(w workload.Workload, id int, endpoints []string, work func(context.Context, int, *client.Client, *rand.Rand), more ...grpc.DialOption) {
		group.Go(func() {
			conn, err := workload.Dial(ctx, t.Recorder, t.Site, w, id, endpoints, more...)
			if err != nil {
				t.Log.Error("a client failed to start", "workload", w.Name(), "client", id, "error", err)
				return
			}
			defer func() { _ = conn.Close() }()
			work(ctx, id, conn, t.rng(id))
		})
	}
	for i, w := range t.Workloads {
		step := 1
		if _, together := w.(workload.Together); t.ExternalClients && !together {
			step = 2
		}
		for turn := 0; turn < t.Clients; turn += step {
			id, endpoints := t.Member(i, turn)
			start(w, id, endpoints, w.Run)
		}
		if over, ok := w.(workload.OverHTTP); ok && t.Cluster.Nodes()[0].API != "" {
			t.startHTTP(ctx, group, over, 100*i+50)
		}
		if reader, ok := w.(workload.Reader); ok {
			for k, endpoint := range t.endpoints() {
				id := 100*i + t.Clients + k
				start(w, id, []string{endpoint}, reader.Read, t.Site.Only(id, endpoint))
			}
		}
	}
}

// httpClients is the number of HTTP clients per workload.
const httpClients = 2

// startHTTP starts the HTTP clients, each with a different first node.
func (t *Runner) startHTTP(ctx context.Context, group *sync.WaitGroup, w workload.OverHTTP, first int) {
	nodes := t.Cluster.Nodes()
	for k := range httpClients {
		var addresses []string
		for n := range nodes {
			addresses = append(addresses, nodes[(n+k)%len(nodes)].API)
		}
		id := first + k
		api := httpclient.New(fmt.Sprint("http-", id), t.Token, addresses)
		group.Go(func() {
			defer api.Close()
			w.RunHTTP(ctx, id, api, t.rng(id))
		})
	}
}
