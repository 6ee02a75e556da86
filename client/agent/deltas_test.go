// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// chats is a fleet of conversations. The first step of each adds a reply, and later steps wait for messages.
type chats struct {
	t       *testing.T
	cluster *hawsertest.Cluster
	names   []string
	cfg     agent.Config[tally]
	reply   []string
	// modelReturns is closed to let the first steps end.
	modelReturns   chan struct{}
	calling, saved atomic.Int64
}

// conversation returns lines with about size bytes in total, which compress to about half.
func conversation(size int) (lines []string) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range size / 67 {
		lines = append(lines, fmt.Sprintf("%016x%016x%016x%016x", rng.Uint64(), rng.Uint64(), rng.Uint64(), rng.Uint64()))
	}
	return lines
}

func newChats(t *testing.T, agents, size int) *chats {
	t.Helper()
	f := &chats{t: t, cluster: simtest.StartCluster(t, 1, simtest.InMemory), modelReturns: make(chan struct{})}
	f.reply = []string{"a reply"}
	f.cfg = agent.Config[tally]{TTL: time.Minute, Logger: slog.New(slog.DiscardHandler), OnEvent: func(e agent.Event) {
		if e.Kind == agent.Saved {
			f.saved.Add(1)
		}
	}}
	state := tally{Heard: conversation(size)}
	for i := range agents {
		name := fmt.Sprint("chat/", i)
		f.names = append(f.names, name)
		if _, err := client.SaveJSON(t.Context(), f.cluster.Client().Agent(name), state, client.WakeAt("chat", time.Time{})); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

func (f *chats) step(ctx context.Context, turn *agent.Turn[tally]) error {
	if turn.State.N > 0 {
		return awaitMessage(ctx, turn)
	}
	f.calling.Add(1)
	select {
	case <-f.modelReturns:
	case <-ctx.Done():
		return ctx.Err()
	}
	turn.State.N++
	turn.State.Heard = append(turn.State.Heard, f.reply...)
	return nil
}

func addOne(_ context.Context, state *tally, _ client.TxnRequest) (*tally, error) {
	state.N++
	return state, nil
}

func (f *chats) run(c *client.Client) {
	for _, name := range f.names {
		cfg := f.cfg
		cfg.Name = name
		start(f.t, c, cfg, f.step)
	}
}

func (f *chats) runPool(c *client.Client) {
	pool := agent.Pool[tally]{Prefix: "chat", New: func(string) (agent.Config[tally], agent.Step[tally]) { return f.cfg, f.step }}
	var member sync.WaitGroup
	f.t.Cleanup(member.Wait)
	member.Go(func() {
		if err := agent.RunPool(f.t.Context(), c, pool); err != nil {
			f.t.Error(err)
		}
	})
}

func (f *chats) serve(c *client.Client) { serve(f.t, c, agent.Service[tally]{Config: f.cfg}, f.step) }

// awaitSteps waits until each agent has begun its first step, and has saved n times.
func (f *chats) awaitSteps(n int) {
	f.t.Helper()
	eventually(f.t, "the steps of all agents", func() bool {
		return f.calling.Load() == int64(len(f.names)) && f.saved.Load() == int64(n*len(f.names))
	})
}

// transact commits a transaction of all agents.
func (f *chats) transact() {
	f.t.Helper()
	var txn client.Txn
	for _, name := range f.names {
		txn.Participants = append(txn.Participants, client.TxnTask{Agent: name})
	}
	if _, err := f.cluster.Client().Transact(f.t.Context(), txn); err != nil {
		f.t.Fatal(err)
	}
	time.Sleep(time.Second) // the agents learn of the commit
}

// wholeHeads counts the agents whose newest version takes more storage than a small delta.
func (f *chats) wholeHeads() (n int) {
	f.t.Helper()
	for _, name := range f.names {
		v, err := f.cluster.Client().Agent(name).ShowVersion(f.t.Context(), 0)
		if err != nil {
			f.t.Fatal(err)
		}
		if v.StoredSize > 1000 {
			n++
		}
	}
	return n
}

// flood passes more than limit bytes of states through the cache of c, by forking one agent.
func (f *chats) flood(c *client.Client, name string, limit int) {
	f.t.Helper()
	size := limit / 64
	source := c.Agent(name)
	if _, err := source.Save(f.t.Context(), make([]byte, size)); err != nil {
		f.t.Fatal(err)
	}
	for i := range limit/size + 1 {
		if _, err := source.Fork(f.t.Context(), fmt.Sprint(name, "/", i)); err != nil {
			f.t.Fatal(err)
		}
	}
}

// dialCaching returns a client with a limit for its cache.
func (f *chats) dialCaching(limit int64, log *slog.Logger) *client.Client {
	f.t.Helper()
	c, err := simtest.Client(client.Config{Endpoints: []string{f.cluster.Endpoint(0)}, MaxCachedBytes: limit, Logger: log})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { _ = c.Close() })
	return c
}

// Claim: other states do not evict those of running agents or of twins, so each step stores a delta.
func TestRunners_KeepTheBasesOfTheirDeltas(t *testing.T) {
	const limit = 1 << 20
	for name, run := range map[string]func(*chats, *client.Client){"Run": (*chats).run, "RunPool": (*chats).runPool, "Serve": (*chats).serve} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				f := newChats(t, 3, 100<<10)
				owner, twin := f.dialCaching(limit, nil), f.dialCaching(limit, nil)
				run(f, owner)
				f.awaitSteps(0)
				f.run(twin)
				time.Sleep(time.Second)
				f.flood(owner, "first", limit)
				f.flood(twin, "second", limit)
				for _, name := range f.names {
					if twin.Agent(name).Copied() == 0 {
						t.Errorf("the twin of %s has lost its state", name)
					}
				}
				close(f.modelReturns)
				f.awaitSteps(1)
				if n := f.wholeHeads(); n != 0 {
					t.Errorf("%d steps have stored whole states, want 0", n)
				}
			})
		})
	}
}

// Claim: an explicit MaxCachedBytes also limits running agents, and causes one warning.
func TestRun_WarnsOfASmallCache(t *testing.T) {
	for limit, want := range map[int64]struct{ whole, warnings int }{-1: {4, 1}, 50 << 10: {4, 1}, 1 << 20: {0, 0}} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				f := newChats(t, 4, 100<<10)
				warnings := lineCounter{text: "MaxCachedBytes"}
				f.run(f.dialCaching(limit, warnings.logger()))
				close(f.modelReturns)
				f.awaitSteps(1)
				if n := f.wholeHeads(); n != want.whole {
					t.Errorf("%d steps have stored whole states, want %d", n, want.whole)
				}
				if n := int(warnings.count.Load()); n != want.warnings {
					t.Errorf("%d warnings, want %d", n, want.warnings)
				}
			})
		})
	}
}

func liveBytes() int {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// Claim: an agent that votes needs no further copy of its stored bytes after a save or a commit.
func TestRun_SharesItsStoredBytesWithTheCache(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const agents, size = 8, 1 << 20
		f := newChats(t, agents, size)
		f.cfg.Participant.Prepare = addOne
		f.run(dial(t, f.cluster))
		f.awaitSteps(0)
		before := liveBytes()
		close(f.modelReturns)
		f.awaitSteps(1)
		if grown := liveBytes() - before; grown > agents*size/2 {
			t.Errorf("the saves have added %d bytes of memory, want far less than %d", grown, agents*size)
		}
		f.transact()
		if grown := liveBytes() - before; grown > agents*size/2 {
			t.Errorf("the commit has added %d bytes of memory, want far less than %d", grown, agents*size)
		}
		if n := f.wholeHeads(); n != 0 {
			t.Errorf("%d votes have stored whole states, want 0", n)
		}
	})
}
