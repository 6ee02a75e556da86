// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// useOneCPU sets GOMAXPROCS to 1 until the test ends.
func useOneCPU(t *testing.T) {
	t.Helper()
	t.Setenv("GOMAXPROCS", "1") // panics in a parallel test
	before := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
}

// hooked is a large state whose encoding first calls a function.
type hooked struct {
	Text     string
	onEncode func()
}

func (h *hooked) MarshalJSON() ([]byte, error) {
	if h.onEncode != nil {
		h.onEncode()
	}
	return json.Marshal(map[string]string{"Text": h.Text})
}

// otherCodec is JSON in the form of a program's own codec.
type otherCodec struct{ agent.Codec }

// runHooked runs one step of an agent that has a stored state of the given size.
func runHooked(ctx context.Context, c *client.Client, name string, size int, codec agent.Codec, step agent.Step[hooked]) error {
	if _, err := client.SaveJSON(ctx, c.Agent(name), &hooked{Text: strings.Repeat("x", size)}); err != nil {
		return err
	}
	cfg := agent.Config[hooked]{Name: name, Codec: codec, TTL: time.Minute, Logger: slog.New(slog.DiscardHandler)}
	return agent.Run(ctx, c, cfg, step)
}

// Claim: encoders that wait for a mutex do not keep its holder from saving, even with one CPU.
func TestRun_EncodersWaitForAMutex(t *testing.T) {
	for name, codec := range map[string]agent.Codec{"MarshalJSON": agent.JSON, "codec": otherCodec{agent.JSON}} {
		t.Run(name, func(t *testing.T) {
			const waiters, size = 20, 200 << 10
			useOneCPU(t)
			c := hawsertest.Start(t) // virtual time would stop while a goroutine waits for a mutex
			var mu sync.Mutex
			var waiting atomic.Int64
			var agents sync.WaitGroup
			defer agents.Wait()
			mu.Lock()
			defer mu.Unlock()
			for i := range waiters {
				agents.Go(func() {
					err := runHooked(t.Context(), c, fmt.Sprint("waiter-", i), size, codec, func(_ context.Context, turn *agent.Turn[hooked]) error {
						turn.State.onEncode = func() {
							waiting.Add(1)
							mu.Lock()
							defer mu.Unlock()
						}
						return agent.Done
					})
					if err != nil {
						t.Error(err)
					}
				})
			}
			eventually(t, "all encoders wait", func() bool { return waiting.Load() == waiters })
			err := runHooked(t.Context(), c, "holder", size, codec, func(ctx context.Context, turn *agent.Turn[hooked]) error {
				if _, err := turn.Save(ctx); err != nil {
					return err
				}
				return agent.Done
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// crowd records how many goroutines compute at once.
type crowd struct {
	mu        sync.Mutex
	now, peak int
}

func (c *crowd) add(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now += n
	c.peak = max(c.peak, c.now)
}

// takePeak returns the highest number since its last call.
func (c *crowd) takePeak() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	peak := c.peak
	c.peak = 0
	return peak
}

// compute stays runnable while the scheduler runs all other goroutines many times.
func (c *crowd) compute() {
	c.add(1)
	defer c.add(-1)
	for range 2000 {
		runtime.Gosched()
	}
}

// crowdedCodec is a codec that computes for each state.
type crowdedCodec struct {
	agent.Codec

	crowd *crowd
}

func (c crowdedCodec) Encode(state any) ([]byte, error) {
	c.crowd.compute()
	return c.Codec.Encode(state)
}

func (c crowdedCodec) Decode(data []byte, state any) error {
	c.crowd.compute()
	return c.Codec.Decode(data, state)
}

// Claim: one CPU encodes or decodes only a few large states at once, when many agents start, finish their
// steps or vote together. Small states have no such limit.
func TestRun_LimitsTheCodingOfLargeStates(t *testing.T) {
	const agents, few = 24, 8
	for size, isLimited := range map[int]bool{100: false, 100 << 10: true} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			useOneCPU(t)
			simtest.Run(t, func(t *testing.T) {
				f := newChats(t, agents, size)
				var coders crowd
				f.cfg.Codec = crowdedCodec{agent.JSON, &coders}
				f.cfg.Participant.Prepare = addOne
				f.run(dial(t, f.cluster))
				f.awaitSteps(0)
				close(f.modelReturns)
				f.awaitSteps(1)
				f.transact()
				if peak := coders.takePeak(); (peak <= few) != isLimited {
					t.Errorf("%d states were coded at once; want a limit of %d: %t", peak, few, isLimited)
				}
			})
		})
	}
}

// Claim: after one small state has become large in one step, the others of its type take turns too.
func TestRun_LimitsStatesThatBecomeLarge(t *testing.T) {
	useOneCPU(t)
	simtest.Run(t, func(t *testing.T) {
		const agents, few = 24, 8
		f := newChats(t, agents, 100)
		f.reply = conversation(100 << 10)
		var coders crowd
		f.cfg.Codec = crowdedCodec{agent.JSON, &coders}
		f.run(dial(t, f.cluster))
		f.awaitSteps(0)
		f.modelReturns <- struct{}{}
		eventually(t, "the first save", func() bool { return f.saved.Load() == 1 })
		coders.takePeak()
		close(f.modelReturns)
		f.awaitSteps(1)
		if peak := coders.takePeak(); peak > few {
			t.Errorf("%d states were coded at once, want at most %d", peak, few)
		}
	})
}

// Claim: agents under Run can wait for each other in OnEvent, although at most 64 restore at once.
func TestRun_OwnedEventHoldsNoPlace(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const agents = 100
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		var owned atomic.Int64
		all := make(chan struct{})
		defer close(all)
		for i := range agents {
			cfg, _ := config(fmt.Sprint("crew/", i))
			cfg.TTL = time.Minute
			cfg.OnEvent = func(e agent.Event) {
				if e.Kind == agent.Owned {
					owned.Add(1)
					<-all
				}
			}
			start(t, c, cfg, awaitMessage)
		}
		time.Sleep(5 * time.Second)
		if n := owned.Load(); n != agents {
			t.Errorf("%d agents have reported their ownership, want %d", n, agents)
		}
	})
}
