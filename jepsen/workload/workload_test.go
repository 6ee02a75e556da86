// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/httpclient"
	"github.com/hawserdb/hawser/jepsen/workload"
)

const (
	clients  = 3 // clients per workload
	duration = 4 * time.Second
)

// Claim: in a cluster whose leader dies, every workload passes its own checkers, and each checker
// has something to check.
func TestWorkloads(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, checkWorkloads)
}

func checkWorkloads(t *testing.T) {
	t.Helper()
	cluster := simtest.StartCluster(t, 3, simtest.InMemory)
	recorder, err := history.Create(filepath.Join(t.TempDir(), "history.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	conn := cluster.Client()
	// Omit two workloads: locks needs a fenced resource, and identities needs access control.
	all := slices.DeleteFunc(workload.All(recorder, workload.Site{}), func(w workload.Workload) bool {
		return w.Name() == "locks" || w.Name() == workload.IdentitiesName
	})
	for _, w := range all {
		if err := w.Prepare(t.Context(), conn); err != nil {
			t.Fatalf("prepare %s: %v", w.Name(), err)
		}
	}
	watcher := workload.NewWatcher(conn, -1, recorder)
	watch(t, watcher)
	run(t, all, conn, serveHTTP(t, cluster), func() { cluster.KillLeader() }, func() bool {
		ops := recorder.Ended()
		has := func(kind history.Kind) bool {
			return slices.ContainsFunc(ops, func(op history.Op) bool { return op.Kind == kind && op.Outcome == history.OK })
		}
		isLimited := func(op history.Op) bool {
			return op.Kind == history.Save && op.Outcome == history.OK && strings.HasPrefix(op.Agent, workload.QueuesName) && op.Key != ""
		}
		return has(history.Archive) && has(history.Transfer) && has(history.Order) &&
			has(history.Handle) && has(history.Streamed) && slices.ContainsFunc(ops, isLimited)
	})
	ops, final, err := end(t.Context(), all, conn, watcher, recorder)
	if err != nil {
		t.Fatal(err)
	}
	verdicts := []check.Verdict{check.Revisions(ops)}
	for _, w := range all {
		own := slices.DeleteFunc(slices.Clone(ops), func(op history.Op) bool { return !strings.HasPrefix(op.Agent, w.Name()+"/") })
		verdicts = append(verdicts, w.Check(own, final.Below(w.Name()))...)
	}
	for _, v := range verdicts {
		if t.Logf("%s: %d checked", v.Name, v.Checked); !v.Good() || v.Checked == 0 {
			t.Errorf("%+v", v)
		}
	}
}

// serveHTTP serves the HTTP API for every node, and returns the addresses.
func serveHTTP(t *testing.T, cluster *hawsertest.Cluster) (addresses []string) {
	t.Helper()
	for i := range 3 {
		node := cluster.Node(i)
		api, err := gateway.New(gateway.Config{Endpoint: node.ClientAddr(), Dial: node.DialClient, Local: node.LocalCalls()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			_ = api.Close(ctx)
		})
		node.HandleHTTP(api)
		addresses = append(addresses, node.HTTPAddr())
	}
	return addresses
}

// watch runs w until the test ends, and waits until its watch has started.
func watch(t *testing.T, w *workload.Watcher) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- w.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	if _, err := w.Deliveries(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
}

// run runs the workloads' clients, and calls the callback happen halfway through. It then
// keeps the clients running until the callback enough returns true.
func run(t *testing.T, all []workload.Workload, conn *client.Client, web []string, happen func(), enough func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var group sync.WaitGroup
	defer group.Wait()
	for id := range clients * len(all) {
		// The clients of a workload need consecutive IDs, because the ID selects a client's role.
		group.Go(func() { all[id/clients].Run(ctx, id, conn, rand.New(rand.NewPCG(1, uint64(id)))) })
	}
	for id, w := range all {
		if over, ok := w.(workload.OverHTTP); ok {
			api := httpclient.New(fmt.Sprint("http-", id), "", web)
			api.DialWith(simtest.DialContext)
			group.Go(func() {
				defer api.Close()
				over.RunHTTP(ctx, 100+id, api, rand.New(rand.NewPCG(2, uint64(id))))
			})
		}
	}
	time.Sleep(duration / 2)
	happen()
	time.Sleep(duration / 2)
	for !enough() && ctx.Err() == nil {
		time.Sleep(50 * time.Millisecond)
	}
	cancel()
}

// end finishes the workloads, and returns the recorded history and the cluster's final state.
func end(
	ctx context.Context, all []workload.Workload, conn *client.Client, watcher *workload.Watcher, recorder *history.Recorder,
) ([]history.Op, check.Final, error) {
	var errs []error
	for _, w := range all {
		if last, ok := w.(workload.Finisher); ok {
			errs = append(errs, last.Finish(ctx, conn))
		}
	}
	for undecided := true; undecided; time.Sleep(50 * time.Millisecond) {
		undecided = false
		for txn, err := range conn.Txns(ctx) {
			undecided = undecided || err == nil && !txn.State.Decided()
		}
	}
	last, err := conn.Agent("end").Save(ctx, []byte("of the run"), client.Overwrite())
	errs = append(errs, err)
	_, err = watcher.Deliveries(ctx, last.Revision)
	errs = append(errs, err)
	for _, w := range all {
		if inspector, ok := w.(workload.Inspector); ok {
			errs = append(errs, inspector.Inspect(ctx, "n", conn, last.Revision))
		}
	}
	ops, err := recorder.Close()
	errs = append(errs, err)
	chains, err := workload.Final(ctx, conn, max(last.Revision, hawser.Revision(1)), ops)
	return ops, check.Final{"n": chains}, errors.Join(append(errs, err)...)
}
