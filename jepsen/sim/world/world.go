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

	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/fencedresource"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/sim/bucket"
	"github.com/hawserdb/hawser/jepsen/sim/goruntime"
	"github.com/hawserdb/hawser/jepsen/sim/reference"
	"github.com/hawserdb/hawser/jepsen/workload"
)

const (
	// minClients is the min number of clients per workload. The bank workload needs one client for
	// each of its three roles. Some runs use more clients, with longer pauses, so that queues form.
	minClients = 3

	// drainTime is the time to wait for requests that faults have delayed. A save that arrived
	// later would change the nodes' state while the runner compares the nodes.
	drainTime = 2 * time.Second

	secretFile   = "secret"
	resourceAddr = "127.77.0.100:80"
)

// world is one simulated cluster with its clients, from its start to its loss or the end of the run. It
// is a runner.Cluster.
type world struct {
	*simulation

	// number counts the clusters that were lost before this one.
	number   uint64
	net      *simnet.Net
	nodes    []*node
	trial    *runner.Runner
	recorder *history.Recorder
	log      *slog.Logger
	// syncTime is the max duration of a sync on a healthy disk.
	syncTime time.Duration
	// losing is locked by a fault that destroys a node's data, and stays locked until the cluster's
	// membership is restored.
	losing sync.Mutex
	// rehearsing is locked while a second cluster writes to the location.
	rehearsing sync.Mutex
	clients    atomic.Pointer[clientProcess]
	// location is the backup location as this cluster sees it, or nil if the run has no backups.
	location *location
	// applied holds the cluster's committed entries, if the run has backups.
	applied reference.Log
	terms   appliedTerms
	// isHealthy is set while the nodes must log no warning.
	isHealthy atomic.Bool

	mu      sync.Mutex // guards damaged
	damaged []check.Span
}

// newWorld starts the nodes of a cluster. If the cluster replaces another, the nodes wait for a restore.
func (s *simulation) newWorld(ctx context.Context, number uint64, stored *bucket.Bucket) (*world, error) {
	file := "history.jsonl"
	if number > 0 {
		file = fmt.Sprintf("history-%d.jsonl", number+1)
	}
	recorder, err := history.CreateWith(file, strictClock())
	if err != nil {
		return nil, err
	}
	w := &world{simulation: s, number: number, net: simnet.New(s.Seed + number), recorder: recorder}
	w.net.Now = goruntime.Now
	w.log = w.logger(os.Stderr)
	if stored != nil {
		w.location = &location{Bucket: stored, failing: make(chan bucket.Kind, 1)}
	}
	s.current.Store(w)
	return w, w.start(ctx)
}

// finish runs the checkers on the cluster's history.
func (w *world) finish() error {
	ops, err := w.recorder.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	verdicts := append(w.trial.Check(ops, w.damaged), w.terms.verdict())
	for _, v := range verdicts {
		if v.Picture != nil {
			err = errors.Join(err, os.WriteFile(v.Name+".html", v.Picture, 0o600))
		}
		for i, text := range v.Violations {
			v.Violations[i] = w.label() + text
		}
	}
	w.add(Result{Verdicts: verdicts, Ops: len(ops), Virtual: w.recorder.Now()})
	return err
}

// label returns the prefix of the cluster's violations, which is empty for the first cluster of a run.
func (w *world) label() string {
	if w.number == 0 {
		return ""
	}
	return fmt.Sprintf("cluster %d: ", w.number+1)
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
	rng := rand.New(rand.NewPCG(w.Seed, w.number<<32))
	tuning := drawTuning(rng)
	latency := pick(rng, 0, 2*time.Millisecond, 10*time.Millisecond)
	w.syncTime = pick(rng, 0, time.Millisecond, 5*time.Millisecond)
	clients := pick(rng, minClients, minClients, 2*minClients)
	w.log.Info("tuning", "clients", clients, "latency", latency, "sync", w.syncTime, "commit", tuning.Raft.Commit, "short_log", tuning.Retention.KeepBytes != 0)
	w.net.Inject(simnet.Fault{Delay: latency, Matches: func(netip.Addr, netip.Addr) bool { return true }})
	for i := range w.size() {
		w.nodes = append(w.nodes, newNode(w, i, tuning, rng))
		w.assign(w.nodes[i], i)
	}
	if w.hasZones() {
		w.separateZones(rng)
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

	site := workload.Site{Resource: resourceAddr, Connect: w.connect, Files: w.backups.credentials(), Floor: runner.FloorOf(w.Seed)}
	if w.number > 0 { // the checkers expect a namespace without the agents of earlier clusters
		site.Namespace, site.Hold = namespaceOf(w.number), queue.RestoreGrace
	}
	w.trial = &runner.Runner{
		Seed: w.Seed, Cluster: w, Recorder: w.recorder, Log: w.log, Site: site, Clients: clients, ExternalClients: true, Samples: 30,
		Workloads: w.workloads(site),
	}
	return nil
}

// namespaceOf returns the namespace of the workloads after the given number of lost clusters.
func namespaceOf(number uint64) string { return fmt.Sprint("cluster-", number+1) }

// begin waits for the first cluster of a run. If the seed asks for it, begin ages the namespaces of all
// clusters, whose floors then have to survive each restore.
func (w *world) begin(ctx context.Context) error {
	if err := w.awaitReady(ctx); err != nil {
		return err
	}
	namespaces := []string{residentNamespace}
	for number := 1; number < len(w.lives()); number++ {
		site := workload.Site{Namespace: namespaceOf(uint64(number))}
		namespaces = append(namespaces, site.Namespaces()...)
	}
	return w.trial.Age(ctx, namespaces...)
}

// awaitReady waits until the nodes of a new cluster are ready.
func (w *world) awaitReady(ctx context.Context) error {
	starting, cancel := context.WithTimeout(ctx, runner.RecoverTime)
	defer cancel()
	if err := w.Ready(starting); err != nil {
		return &runner.BehaviorError{What: "the cluster does not start", Err: err}
	}
	// Discard the metrics of libraries, which would cost a thirtieth of the run time.
	_, err := gometrics.NewGlobal(new(gometrics.Config), new(gometrics.BlackholeSink))
	return err
}

// work runs the clients during a period of the plan, and reads the cluster's final state. It calls atEnd
// when the period ends, before any fault is healed.
func (w *world) work(ctx context.Context, during period, atEnd func()) error {
	stop, err := w.trial.Watch(ctx)
	defer stop()
	if err != nil {
		return err
	}
	if err := w.trial.Work(workload.Slowed(ctx, w.Pace*w.trial.Clients/minClients), during.to-during.from, func(ctx context.Context) error {
		var tasks sync.WaitGroup
		tasks.Go(func() { w.superviseClients(ctx) })
		if w.location != nil {
			tasks.Go(func() { w.backups.resident.run(ctx) })
			tasks.Go(func() { w.drillOften(ctx) })
		}
		context.AfterFunc(ctx, atEnd)
		w.inject(ctx, during.faults(w.Plan), during.from)
		tasks.Wait()
		time.Sleep(drainTime)
		return nil
	}); err != nil {
		return err
	}
	return w.trial.Inspect(ctx)
}

// inject injects each fault at its scheduled time, which now is elapsed. It returns when ctx is done and
// all faults are healed.
func (w *world) inject(ctx context.Context, scheduled []Fault, elapsed time.Duration) {
	var faults sync.WaitGroup
	for _, f := range scheduled {
		faults.Go(func() {
			if !async.Sleep(ctx, f.At-elapsed) {
				return
			}
			k := kinds[f.Kind]
			ctx, cancel := k.limit(ctx, f.For)
			defer cancel()
			w.isHealthy.Store(false)
			inj := &injection{world: w, rng: rand.New(rand.NewPCG(w.Seed, uint64(f.At)))}
			inj.victims = k.targets(inj)
			w.log.Warn("fault begins", "fault", f, "nodes", inj.victims)
			k.do(inj, ctx)
			w.log.Warn("fault is over", "fault", f)
		})
	}
	<-ctx.Done()
	faults.Wait()
}

// report records a failure that the checkers cannot see, under the given name. If err is a
// *runner.BehaviorError, its What field is used as the name instead.
func (w *world) report(name string, err error) {
	if shown, ok := errors.AsType[*runner.BehaviorError](err); ok {
		name = shown.What
	}
	w.log.Error("finding", "name", name, "error", err)
	w.add(Result{Verdicts: []check.Verdict{{Name: name, Violations: []string{fmt.Sprintf("%s: %v", w.now(), err)}}}})
}

// now describes the present moment for a violation.
func (w *world) now() string { return fmt.Sprintf("%sat %.3fs", w.label(), w.recorder.Now().Seconds()) }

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
	return retryWithin(ctx, attemptTime, try)
}

// attemptTime limits one attempt of [retry].
const attemptTime = 2 * time.Second

// retryWithin is like [retry], with the given limit for each attempt.
func retryWithin(ctx context.Context, limit time.Duration, try func(context.Context) error) error {
	for {
		trying, cancel := context.WithTimeout(ctx, limit)
		err := try(trying)
		cancel()
		if err == nil || !async.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}
