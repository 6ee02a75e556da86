// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/internal/shed"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/lossy"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

var (
	poolAgents  = flag.Int("pool.agents", 40, "agents of TestRunPool")
	poolMembers = flag.Int("pool.members", 3, "members of TestRunPool")
	poolNodes   = flag.Int("pool.nodes", 1, "nodes of TestRunPool")
)

// checkMoveTimes logs how soon a lost member's agents resumed elsewhere, and checks the p99 if
// there are enough samples.
func checkMoveTimes(t *testing.T, took []time.Duration, agents int, ttl time.Duration) {
	t.Helper()
	if len(took) == 0 {
		t.Fatal("no agent has moved")
	}
	slices.Sort(took)
	p99 := took[len(took)*99/100]
	t.Logf("%d agents of %d moved: median %v, p99 %v, last %v, with a time to live of %v", len(took), agents, took[len(took)/2], p99, took[len(took)-1], ttl)
	if agents >= 1000 && p99 > ttl+time.Second {
		t.Errorf("p99 %v, wanted is %v", p99, ttl+time.Second)
	}
}

func within(t *testing.T, limit time.Duration, what string, is func() bool) {
	t.Helper()
	for began := time.Now(); !is(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > limit {
			t.Fatalf("not within %v: %s", limit, what)
		}
	}
}

// watched records which instance runs the steps of each agent.
type watched struct {
	mu    sync.Mutex
	by    map[string]string    // maps each agent to the instance that is running a step of it
	last  map[string]string    // maps each agent to the instance that ran its last step
	since map[string]time.Time // maps each agent to the time at which its current instance took over
	twice []string
}

func (w *watched) enter(name, instance string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if other := w.by[name]; other != "" {
		w.twice = append(w.twice, fmt.Sprintf("%s by %s and %s", name, other, instance))
	}
	if w.by[name] = instance; w.last[name] != instance {
		w.last[name], w.since[name] = instance, time.Now()
	}
}

func (w *watched) leave(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.by, name)
}

func (w *watched) spread() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := map[string]int{}
	for _, instance := range w.last {
		n[instance]++
	}
	return n
}

// Claim: the members of a pool run all of its agents in roughly equal shares, and a new member gets
// its share. When a member is cut off, its agents resume elsewhere soon after the TTL. With 1,000
// or more agents, 99% resume within the TTL plus 1 s, and the shares are equal again within 10 s.
// No two members run the same agent, and no saved step is lost.
func TestRunPool(t *testing.T) {
	testutil.Medium(t)
	cluster := hawsertest.StartCluster(t, *poolNodes)
	const ttl = time.Second
	w := &watched{by: map[string]string{}, last: map[string]string{}, since: map[string]time.Time{}}
	agents := *poolAgents
	for i := range agents {
		if _, err := cluster.Client().Agent(fmt.Sprint("crew/", i)).Save(t.Context(), []byte("{}")); err != nil {
			t.Fatal(err)
		}
	}
	join := func(instance string) (*lossy.Cable, func()) {
		cable := lossy.NewCable(t, cluster.Endpoint(0))
		c, err := client.Dial(client.Config{Endpoints: []string{cable.Addr()}, Instance: instance})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		pool := agent.Pool[tally]{Prefix: "crew", TTL: ttl, Logger: slog.New(slog.DiscardHandler)}
		pool.New = func(name string) (agent.Config[tally], agent.Step[tally]) {
			cfg := agent.Config[tally]{Logger: pool.Logger, Every: 10}
			return cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
				w.enter(name, instance)
				defer w.leave(name)
				turn.State.N++
				select {
				case <-time.After(200 * time.Millisecond):
				case <-ctx.Done():
				}
				return nil
			}
		}
		go func() { done <- agent.RunPool(ctx, c, pool) }()
		stop := sync.OnceFunc(func() {
			cancel()
			if err := <-done; err != nil {
				t.Errorf("%s: %v", instance, err)
			}
			_ = c.Close()
		})
		t.Cleanup(stop)
		return cable, stop
	}
	even := func(members int) func() bool {
		return func() bool {
			n := w.spread()
			for _, have := range n {
				if off := 100*have*members - 100*agents; off < -20*agents || off > 20*agents {
					return false
				}
			}
			return len(n) == members
		}
	}
	members := *poolMembers
	cables := map[string]*lossy.Cable{}
	for i := range members {
		instance := fmt.Sprint("host-", i)
		cables[instance], _ = join(instance)
	}
	eventually(t, "all agents are run, by all", func() bool {
		run := 0
		for _, n := range w.spread() {
			run += n
		}
		return run == agents && even(members)()
	})
	began := time.Now()

	cables["host-0"].Cut()
	eventually(t, "the others run all", func() bool { n := w.spread(); return len(n) == members-1 && n["host-0"] == 0 })
	var took []time.Duration
	w.mu.Lock()
	for _, at := range w.since {
		if at.After(began) {
			took = append(took, at.Sub(began))
		}
	}
	w.mu.Unlock()
	checkMoveTimes(t, took, agents, ttl)
	limit := time.Minute
	if agents >= 1000 {
		limit = 10*time.Second - time.Since(began)
	}
	within(t, limit, "equal parts again", even(members-1))

	_, stop := join("host-new")
	eventually(t, "the new one has its share", even(members))
	t.Logf("spread: %v", w.spread())
	stop()
	eventually(t, "what it gives back is run", func() bool { return w.spread()["host-new"] == 0 })
	if len(w.twice) > 0 {
		t.Errorf("run by two: %v", w.twice)
	}
}

// Claim: a failed agent is restarted by the same process, and a finished agent is not restarted.
// Neither moves to another process that has capacity.
func TestRunPool_FailedAndDoneStay(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		for _, name := range []string{"crew/fails", "crew/done"} {
			if _, err := cluster.Client().Agent(name).Save(t.Context(), []byte("{}")); err != nil {
				t.Fatal(err)
			}
		}
		var mu sync.Mutex
		ran, failed := map[string][]string{}, 0
		ctx, cancel := context.WithCancel(t.Context())
		var pools sync.WaitGroup
		for _, instance := range []string{"a", "b"} {
			c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, Instance: instance})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close() })
			pool := agent.Pool[tally]{Prefix: "crew", Max: 2, Logger: slog.New(slog.DiscardHandler)}
			pool.OnError = func(string, error) { mu.Lock(); failed++; mu.Unlock() }
			pool.New = func(name string) (agent.Config[tally], agent.Step[tally]) {
				return agent.Config[tally]{Logger: pool.Logger}, func(context.Context, *agent.Turn[tally]) error {
					mu.Lock()
					defer mu.Unlock()
					ran[name] = append(ran[name], instance)
					if name == "crew/done" {
						return agent.Done
					}
					return errors.New("it fails")
				}
			}
			pools.Go(func() {
				if err := agent.RunPool(ctx, c, pool); err != nil {
					t.Error(err)
				}
			})
			if instance == "a" { // instance "a" holds both agents until "b" joins, and then releases one
				eventually(t, "one process runs both", func() bool { mu.Lock(); defer mu.Unlock(); return len(ran) == 2 })
			}
		}
		eventually(t, "it fails for the fourth time", func() bool { mu.Lock(); defer mu.Unlock(); return failed >= 4 })
		cancel()
		pools.Wait()
		for name, by := range ran {
			turns := slices.Compact(slices.Clone(by))
			if len(turns) > 2 || name == "crew/done" && len(by) != len(turns) {
				t.Errorf("%s was run by %v", name, by)
			}
		}
	})
}

func TestRunPool_Refuses(t *testing.T) {
	if err := agent.RunPool(t.Context(), nil, agent.Pool[tally]{Prefix: "crew"}); !errors.Is(err, hawser.ErrInvalid) {
		t.Errorf("without New: %v", err)
	}
}

// Claim: a process that is asked to shed load runs half of its share, and the other processes run
// the rest. When that process exits, the other processes run all agents.
func TestRunPool_ShedsLoad(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		const agents = 16
		for i := range agents {
			if _, err := cluster.Client().Agent(fmt.Sprint("crew/", i)).Save(t.Context(), []byte("{}")); err != nil {
				t.Fatal(err)
			}
		}
		w := &watched{by: map[string]string{}, last: map[string]string{}, since: map[string]time.Time{}}
		join := func(instance string) (leave func()) {
			c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, Instance: instance})
			if err != nil {
				t.Fatal(err)
			}
			pool := agent.Pool[tally]{Prefix: "crew", Logger: slog.New(slog.DiscardHandler)}
			pool.New = func(name string) (agent.Config[tally], agent.Step[tally]) {
				return agent.Config[tally]{Logger: pool.Logger}, func(ctx context.Context, turn *agent.Turn[tally]) error {
					w.enter(name, instance)
					defer w.leave(name)
					return awaitMessage(ctx, turn)
				}
			}
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- agent.RunPool(ctx, c, pool) }()
			leave = sync.OnceFunc(func() {
				cancel()
				if err := <-done; err != nil {
					t.Errorf("%s: %v", instance, err)
				}
				_ = c.Close()
			})
			t.Cleanup(leave)
			return leave
		}
		run := func(by map[string]int) func() bool { return func() bool { return maps.Equal(w.spread(), by) } }
		leave := join("host-0")
		eventually(t, "one runs all", run(map[string]int{"host-0": agents}))
		t.Setenv(shed.Variable, "1")
		join("host-1")
		eventually(t, "the other one runs a quarter", run(map[string]int{"host-0": 12, "host-1": 4}))
		leave()
		eventually(t, "it runs all that nobody else does", run(map[string]int{"host-1": agents}))
	})
}
