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
