// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// lineCounter counts the log lines that contain a text.
type lineCounter struct {
	text  string
	count atomic.Int64
}

func (c *lineCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.count.Add(1)
	}
	return len(line), nil
}

func (c *lineCounter) logger() *slog.Logger { return slog.New(slog.NewTextHandler(c, nil)) }

// worker is a process whose agents wait for messages under Run.
type worker struct {
	client *client.Client
	// starts counts how often an agent has started, and active the agents that run now.
	starts, active atomic.Int64
	takeovers      lineCounter
	// slowHistory delays each scan of the history, so that the lookups of takeovers overlap.
	slowHistory atomic.Bool

	mu    sync.Mutex
	calls map[string]int
	conns []net.Conn
	isCut bool
}

func newWorker(t *testing.T, cluster *hawsertest.Cluster) *worker {
	t.Helper()
	w := &worker{takeovers: lineCounter{text: "is taking over"}, calls: map[string]int{}}
	var err error
	w.client, err = client.Dial(client.Config{
		Endpoints: []string{cluster.Endpoint(0)}, Logger: slog.New(slog.DiscardHandler),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(w.dial), grpc.WithChainUnaryInterceptor(w.countCall), grpc.WithChainStreamInterceptor(w.countStream)},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.client.Close() })
	return w
}

func (w *worker) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := simtest.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isCut {
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	w.conns = append(w.conns, conn)
	return conn, nil
}

// setCut closes the worker's connections, and sets whether new ones fail.
func (w *worker) setCut(isCut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, conn := range w.conns {
		_ = conn.Close()
	}
	w.conns, w.isCut = nil, isCut
}

func (w *worker) countCall(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	w.count(method)
	if method == hawserv1.Cluster_History_FullMethodName && w.slowHistory.Load() {
		time.Sleep(100 * time.Millisecond)
	}
	return invoke(ctx, method, req, reply, conn, opts...)
}

func (w *worker) countStream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	w.count(method)
	return open(ctx, desc, conn, method, opts...)
}

func (w *worker) count(method string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls[method]++
	w.calls[""]++
}

// callsOf returns the number of attempts of a method, or of all methods for "".
func (w *worker) callsOf(method string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.calls[method]
}

// run starts the agents with the numbers from first up to end. stop returns when they are released.
func (w *worker) run(t *testing.T, first, end int) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var agents sync.WaitGroup
	stop = func() {
		cancel()
		agents.Wait()
	}
	t.Cleanup(stop)
	for i := first; i < end; i++ {
		isActive := false
		cfg := agent.Config[tally]{Name: fmt.Sprint("crew/", i), Logger: w.takeovers.logger()}
		cfg.OnEvent = func(e agent.Event) {
			switch {
			case e.Kind == agent.Restored && !isActive:
				isActive = true
				w.starts.Add(1)
				w.active.Add(1)
			case e.Kind == agent.Lost && isActive:
				isActive = false
				w.active.Add(-1)
			}
		}
		agents.Go(func() {
			if err := agent.Run(ctx, w.client, cfg, awaitMessage); err != nil && ctx.Err() == nil {
				t.Error(err)
			}
		})
	}
	return stop
}

func (w *worker) await(t *testing.T, agents int) {
	t.Helper()
	eventually(t, fmt.Sprint(agents, " agents run"), func() bool { return w.active.Load() == int64(agents) })
}

// Claim: after an outage, agents that may make few calls per second each start once more, and need few calls
// for that.
func TestRun_FleetRecoversUnderARateLimit(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const agents, maxCallsPerAgent = 300, 25
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		w := newWorker(t, cluster)
		w.run(t, 0, agents)
		w.await(t, agents)
		if err := cluster.Client().Cluster().LimitNamespace(t.Context(), hawser.DefaultNamespace, hawser.Limits{Requests: 100}); err != nil {
			t.Fatal(err)
		}
		w.setCut(true)
		w.await(t, 0)
		time.Sleep(hawser.DefaultTTL)
		before := w.callsOf("")
		w.setCut(false)
		w.await(t, agents)
		time.Sleep(time.Minute)
		calls := w.callsOf("") - before
		t.Logf("%d agents needed %d calls", agents, calls)
		if starts := w.starts.Load(); starts != 2*agents || calls > maxCallsPerAgent*agents {
			t.Errorf("%d starts and %d calls; want %d starts, and at most %d calls", starts, calls, 2*agents, maxCallsPerAgent*agents)
		}
	})
}

// Claim: waiting instances do not delay other starts. Each takeover is logged, but the lookups end after
// 64 losses, apart from those in flight.
func TestRun_ManyTakeovers(t *testing.T) {
	testutil.Medium(t)
	for _, agents := range []int{1, 50, 200} {
		t.Run(fmt.Sprint(agents), func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				cluster := simtest.StartCluster(t, 1, simtest.InMemory)
				owner, twin := newWorker(t, cluster), newWorker(t, cluster)
				owner.run(t, 0, agents)
				owner.await(t, agents)
				twin.run(t, 0, agents)
				time.Sleep(time.Second)
				twin.run(t, agents, agents+1)
				twin.await(t, 1)

				owner.setCut(true)
				cut := time.Now()
				twin.await(t, agents+1)
				if took := time.Since(cut); took > hawser.DefaultTTL+500*time.Millisecond {
					t.Errorf("the takeovers took %v", took)
				}
				if logged := twin.takeovers.count.Load(); logged != int64(agents) {
					t.Errorf("%d of %d takeovers are logged", logged, agents)
				}
				if scans := twin.callsOf(hawserv1.Cluster_History_FullMethodName); scans > 2*2*64 {
					t.Errorf("%d scans of the history", scans)
				}
			})
		})
	}
}

// Claim: many released agents are not logged as takeovers, and do not hide a takeover that follows them.
func TestRun_LogsATakeoverAfterManyReleases(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const released = 100
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		owner, twin := newWorker(t, cluster), newWorker(t, cluster)
		release := owner.run(t, 0, released)
		owner.run(t, released, released+1)
		owner.await(t, released+1)
		twin.run(t, 0, released+1)
		time.Sleep(time.Second)
		release()
		twin.await(t, released)
		owner.setCut(true)
		twin.await(t, released+1)
		if logged := twin.takeovers.count.Load(); logged != 1 {
			t.Errorf("%d takeovers are logged, want 1", logged)
		}
	})
}

// Claim: one takeover does not make the releases that follow it look like takeovers.
func TestRun_LogsNoReleaseAfterATakeover(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const released = 200
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		crashed, deployed, twin := newWorker(t, cluster), newWorker(t, cluster), newWorker(t, cluster)
		release := deployed.run(t, 0, released)
		crashed.run(t, released, released+1)
		deployed.await(t, released)
		crashed.await(t, 1)
		twin.run(t, 0, released+1)
		time.Sleep(time.Second)
		crashed.setCut(true)
		twin.await(t, 1)
		twin.slowHistory.Store(true)
		release()
		twin.await(t, released+1)
		if logged := twin.takeovers.count.Load(); logged != 1 {
			t.Errorf("%d takeovers are logged, want 1", logged)
		}
	})
}

// Claim: a pool checks at most 64 states at once.
func TestRunPool_LimitsSlowChecks(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const agents = 100
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		for i := range agents {
			if _, err := c.Agent(fmt.Sprint("crew/", i)).Save(t.Context(), []byte("{}")); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		var member sync.WaitGroup
		defer member.Wait()
		defer cancel()
		var checks atomic.Int64
		cfg := agent.Config[tally]{Logger: slog.New(slog.DiscardHandler), Check: func(*tally) error {
			checks.Add(1)
			time.Sleep(20 * time.Second)
			return nil
		}}
		pool := agent.Pool[tally]{Prefix: "crew", New: func(string) (agent.Config[tally], agent.Step[tally]) { return cfg, awaitMessage }}
		member.Go(func() {
			if err := agent.RunPool(ctx, c, pool); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(15 * time.Second)
		if n := checks.Load(); n != 64 {
			t.Errorf("%d checks run at once, want 64", n)
		}
		time.Sleep(15 * time.Second)
		if n := checks.Load(); n != agents {
			t.Errorf("%d checks have begun, want %d", n, agents)
		}
	})
}

// Claim: an agent says so if a node refuses its wait for messages, and does not repeat that at each retry.
func TestRun_WarnsOfARefusedWait(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		if err := cluster.Client().Cluster().LimitNamespace(t.Context(), hawser.DefaultNamespace, hawser.Limits{Streams: 3}); err != nil {
			t.Fatal(err)
		}
		refusals := lineCounter{text: "a node refuses a wait"}
		c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, Logger: refusals.logger()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		for i := range 5 {
			cfg, _ := config(fmt.Sprint("crew/", i))
			start(t, c, cfg, awaitMessage)
		}
		time.Sleep(30 * time.Second)
		if n := refusals.count.Load(); n != 1 {
			t.Errorf("%d warnings, want 1", n)
		}
	})
}

// movingPool is a pool in which some agents make one long step, and the others wait for messages.
type movingPool struct {
	cluster *hawsertest.Cluster
	// stepTime is the duration of the first step of each agent whose name begins with "crew/busy".
	stepTime  time.Duration
	cutLines  lineCounter
	slowLines lineCounter

	mu     sync.Mutex
	owners map[string]string
	cut    int
}

func startMovingPool(t *testing.T, stepTime time.Duration, names ...string) *movingPool {
	t.Helper()
	p := &movingPool{
		cluster: simtest.StartCluster(t, 1, simtest.InMemory), stepTime: stepTime,
		cutLines: lineCounter{text: "a step is cut"}, slowLines: lineCounter{text: "a move waits"},
		owners: map[string]string{},
	}
	for _, name := range names {
		if _, err := p.cluster.Client().Agent(name).Save(t.Context(), []byte("{}")); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func (p *movingPool) join(t *testing.T, instance string) (leave func()) {
	t.Helper()
	c, err := simtest.Client(client.Config{Endpoints: []string{p.cluster.Endpoint(0)}, Instance: instance})
	if err != nil {
		t.Fatal(err)
	}
	pool := agent.Pool[tally]{Prefix: "crew", TTL: time.Minute, New: func(name string) (agent.Config[tally], agent.Step[tally]) {
		return agent.Config[tally]{Logger: p.cutLines.logger()}, p.step(name, instance)
	}}
	pool.Logger = p.slowLines.logger()
	ctx, cancel := context.WithCancel(t.Context())
	var member sync.WaitGroup
	member.Go(func() {
		if err := agent.RunPool(ctx, c, pool); err != nil {
			t.Error(err)
		}
	})
	leave = sync.OnceFunc(func() {
		cancel()
		member.Wait()
		_ = c.Close()
	})
	t.Cleanup(leave)
	time.Sleep(10 * time.Second)
	return leave
}

func (p *movingPool) step(name, instance string) agent.Step[tally] {
	return func(ctx context.Context, t *agent.Turn[tally]) error {
		p.mu.Lock()
		p.owners[name] = instance
		p.mu.Unlock()
		if strings.HasPrefix(name, "crew/done") {
			return agent.Done
		}
		if !strings.HasPrefix(name, "crew/busy") || t.State.N > 0 {
			return awaitMessage(ctx, t)
		}
		select {
		case <-time.After(p.stepTime):
			t.State.N++
			return nil
		case <-ctx.Done():
			p.mu.Lock()
			defer p.mu.Unlock()
			p.cut++
			return ctx.Err()
		}
	}
}

// expect checks how many agents the second member has, and how many steps were cut and logged as cut.
func (p *movingPool) expect(t *testing.T, moved, cut int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	n := 0
	for _, instance := range p.owners {
		if instance == "second" {
			n++
		}
	}
	if logged := int(p.cutLines.count.Load()); n != moved || p.cut != cut || logged != cut {
		t.Errorf("%v with %d cut steps and %d warnings; want %d moved agents and %d cut steps", p.owners, p.cut, logged, moved, cut)
	}
}

// Claim: a new member gets busy agents too, each after its step, although enough agents wait. Each move that
// waits for its step is logged. Method: half of 40 agents are busy; a random choice of 20 agents takes only
// waiting ones, or only busy ones, once in 10^10 runs.
func TestRunPool_MovesBusyAgentsToo(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		var names []string
		for i := range 20 {
			names = append(names, fmt.Sprint("crew/busy", i), fmt.Sprint("crew/idle", i))
		}
		p := startMovingPool(t, time.Minute, names...)
		p.join(t, "first")
		p.join(t, "second")
		slow := int(p.slowLines.count.Load())
		if slow == 0 || slow == 20 {
			t.Errorf("%d of 20 moves wait for a step, want some", slow)
		}
		p.expect(t, 20-slow, 0)
		time.Sleep(time.Minute)
		p.expect(t, 20, 0)
	})
}

// Claim: a new member gets its share of the live agents, although finished ones are cheaper to move.
func TestRunPool_MovesLiveAgentsToo(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		p := startMovingPool(t, 0, "crew/done1", "crew/done2", "crew/idle1", "crew/idle2")
		p.join(t, "first")
		p.join(t, "second")
		p.expect(t, 1, 0)
	})
}

// Claim: an endless step is cut for a move after ten minutes, and at a shutdown after its grace period. Both
// are logged.
func TestRunPool_CutsEndlessSteps(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		p := startMovingPool(t, 24*time.Hour, "crew/busy1", "crew/busy2")
		p.join(t, "first")
		leave := p.join(t, "second")
		time.Sleep(9 * time.Minute)
		p.expect(t, 0, 0)
		time.Sleep(time.Minute)
		p.expect(t, 1, 1)
		began := time.Now()
		leave()
		if took := time.Since(began); took > 6*time.Second {
			t.Errorf("the shutdown took %v", took)
		}
		if cut := p.cutLines.count.Load(); cut != 2 {
			t.Errorf("%d cut steps are logged, want 2", cut)
		}
		if slow := p.slowLines.count.Load(); slow != 1 {
			t.Errorf("%d slow moves are logged, want 1", slow)
		}
	})
}
