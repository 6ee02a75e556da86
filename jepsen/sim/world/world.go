// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	gometrics "github.com/armon/go-metrics"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/fencedresource"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/sim/goruntime"
	"github.com/hawserdb/hawser/jepsen/workload"
)

const (
	size = 3
	// minClients is the min number of clients per workload. The bank workload needs one client for
	// each of its three roles. Some runs use more clients, with longer pauses, so that queues form.
	minClients = 3

	// drainTime is the time to wait for requests that faults have delayed. A save that arrived
	// later would change the nodes' state while the runner compares the nodes.
	drainTime = 2 * time.Second

	secretFile   = "secret"
	resourceAddr = "127.77.0.100:80"
)

// world is a simulated cluster with its clients. It is a runner.Cluster.
type world struct {
	Plan

	net      *simnet.Net
	nodes    []*node
	trial    *runner.Runner
	recorder *history.Recorder
	log      *slog.Logger
	// syncTime is the max duration of a sync on a healthy disk.
	syncTime time.Duration
	// losing is locked by a fault that destroys a node's data, and stays locked until the cluster's
	// membership is restored.
	losing  sync.Mutex
	clients atomic.Pointer[clientProcess]
	bucket  bucket

	mu       sync.Mutex // guards all below
	failures []check.Verdict
	damaged  []check.Span
}

// run runs a plan in the caller's synctest bubble. An error means that the harness failed.
func run(ctx context.Context, plan Plan) (Result, error) {
	recorder, err := history.CreateWith("history.jsonl", strictClock())
	if err := errors.Join(err, os.WriteFile(secretFile, []byte(peer.NewSecret()), 0o600)); err != nil {
		return Result{}, err
	}
	w := &world{Plan: plan, net: simnet.New(plan.Seed), recorder: recorder}
	w.net.Now = goruntime.Now
	w.log = w.logger(os.Stderr)
	if err := w.start(ctx); err != nil {
		return Result{}, err
	}
	if err := w.try(ctx); err != nil {
		w.report("the run ends early", err)
	}
	ops, err := recorder.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	verdicts := append(w.trial.Check(ops, w.damaged), w.failures...)
	for _, v := range verdicts {
		if v.Picture != nil {
			err = errors.Join(err, os.WriteFile(v.Name+".html", v.Picture, 0o600))
		}
	}
	return Result{Verdicts: verdicts, Ops: len(ops), Virtual: recorder.Now()}, err
}

// strictClock returns a strictly increasing virtual clock, because checkers need the order of
// simultaneous events.
func strictClock() func() time.Duration {
	var mu sync.Mutex
	var last time.Duration
	began := goruntime.Now()
	return func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		last = max(last+1, goruntime.Now().Sub(began))
		return last
	}
}

// start starts the nodes and the resource, and creates the runner.
func (w *world) start(ctx context.Context) error {
	rng := rand.New(rand.NewPCG(w.Seed, 0))
	tuning := drawTuning(rng)
	latency := pick(rng, 0, 2*time.Millisecond, 10*time.Millisecond)
	w.syncTime = pick(rng, 0, time.Millisecond, 5*time.Millisecond)
	clients := pick(rng, minClients, minClients, 2*minClients)
	w.log.Info("tuning", "clients", clients, "latency", latency, "sync", w.syncTime, "commit", tuning.Raft.Commit, "short_log", tuning.Retention.KeepBytes != 0)
	w.net.Inject(simnet.Fault{Delay: latency, Matches: func(netip.Addr, netip.Addr) bool { return true }})
	for i := range size {
		w.nodes = append(w.nodes, newNode(w, i, tuning, rng))
	}
	for _, n := range w.nodes {
		go n.supervise(ctx)
	}
	listener, err := w.net.Host(netip.MustParseAddrPort(resourceAddr).Addr()).Listen(ctx, "tcp", resourceAddr)
	if err != nil {
		return err
	}
	fences := map[string]uint64{}
	load := func(lock string) (uint64, error) { return fences[lock], nil }
	store := func(lock string, fence uint64) error { fences[lock] = fence; return nil }
	go fencedresource.Server(w.recorder, load, store).Serve(listener) //nolint:errcheck // serves until the process exits

	site := workload.Site{Resource: resourceAddr, Connect: w.connect}
	w.trial = &runner.Runner{
		Seed: w.Seed, Cluster: w, Recorder: w.recorder, Log: w.log, Site: site, Clients: clients, ExternalClients: true, Samples: 30,
		Workloads: w.workloads(site),
	}
	return nil
}

func (w *world) try(ctx context.Context) error {
	starting, cancel := context.WithTimeout(ctx, runner.RecoverTime)
	defer cancel()
	if err := w.Ready(starting); err != nil {
		return &runner.BehaviorError{What: "the cluster does not start", Err: err}
	}
	// Discard the metrics of libraries, which would cost a thirtieth of the run time.
	if _, err := gometrics.NewGlobal(new(gometrics.Config), new(gometrics.BlackholeSink)); err != nil {
		return err
	}
	stop, err := w.trial.Watch(ctx)
	defer stop()
	if err != nil {
		return err
	}
	if err := w.trial.Work(workload.Slowed(ctx, w.Pace*w.trial.Clients/minClients), w.Duration, w.inject); err != nil {
		return err
	}
	if w.archives() != nil {
		if err := w.checkChains(ctx); err != nil {
			w.report(workload.ChainsVerdict, err)
		}
	}
	return w.trial.Inspect(ctx)
}

// inject injects each fault at its scheduled time. It returns when ctx is done and all faults are
// healed.
func (w *world) inject(ctx context.Context) error {
	var faults sync.WaitGroup
	faults.Go(func() { w.superviseClients(ctx) })
	for _, f := range w.Faults {
		faults.Go(func() {
			if !async.Sleep(ctx, f.At) {
				return
			}
			ctx, cancel := context.WithTimeout(ctx, f.For)
			defer cancel()
			k := kinds[f.Kind]
			inj := &injection{world: w, rng: rand.New(rand.NewPCG(w.Seed, uint64(f.At)))}
			inj.victims = k.targets(inj)
			w.log.Warn("fault begins", "fault", f, "nodes", inj.victims)
			k.do(inj, ctx)
			w.log.Warn("fault is over", "fault", f)
		})
	}
	<-ctx.Done()
	faults.Wait()
	time.Sleep(drainTime)
	return nil
}

// report records a failure that the checkers cannot see, under the given name. If err is a
// *runner.BehaviorError, its What field is used as the name instead.
func (w *world) report(name string, err error) {
	if shown, ok := errors.AsType[*runner.BehaviorError](err); ok {
		name = shown.What
	}
	w.log.Error("finding", "name", name, "error", err)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failures = append(w.failures, check.Verdict{Name: name, Violations: []string{fmt.Sprintf("at %.3fs: %v", w.recorder.Now().Seconds(), err)}})
}

// clientIP returns the unique address of a client.
func clientIP(id int) netip.Addr { return netip.AddrFrom4([4]byte{127, 78, byte(id >> 8), byte(id)}) }

func (w *world) connect(ctx context.Context, id int, address string) (net.Conn, error) {
	return w.net.Host(clientIP(id)).DialContext(ctx, "tcp", address)
}

// Nodes implements runner.Cluster.
func (w *world) Nodes() (nodes []runner.Node) {
	for _, n := range w.nodes {
		nodes = append(nodes, runner.Node{Name: n.cfg.Name, Client: n.cfg.ClientAddr})
	}
	return nodes
}

// Ready implements runner.Cluster.
func (w *world) Ready(ctx context.Context) error {
	for _, n := range w.nodes {
		if err := retry(ctx, n.ready); err != nil {
			return fmt.Errorf("%s is not ready: %w", n, err)
		}
	}
	return nil
}

// Metric implements runner.Cluster.
func (w *world) Metric(ctx context.Context, i int, name string) (float64, error) {
	transport := &http.Transport{DialContext: w.net.Host(clientIP(workload.Harness)).DialContext, DisableKeepAlives: true, DisableCompression: true}
	return runner.Metric(ctx, &http.Client{Transport: transport}, w.nodes[i].cfg.HTTPAddr, name)
}

// logger returns a logger whose times are those of the history.
func (w *world) logger(out io.Writer) *slog.Logger {
	return slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
			a.Value = slog.StringValue(fmt.Sprintf("%.4f", w.recorder.Now().Seconds()))
		}
		return a
	}}))
}

// retry calls try, with a timeout of two seconds per attempt, until it succeeds or ctx is done. It
// returns the last error.
func retry(ctx context.Context, try func(context.Context) error) error {
	for {
		trying, cancel := context.WithTimeout(ctx, 2*time.Second)
		err := try(trying)
		cancel()
		if err == nil || !async.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}
