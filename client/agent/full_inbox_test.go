// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// inboxCapacity is the number of messages that fill an inbox.
const inboxCapacity = 10_000

// fillInbox creates an agent whose inbox is full of empty messages.
func fillInbox(t *testing.T, c *client.Client, name string) {
	t.Helper()
	filler := c.Agent("filler/" + name)
	for left := inboxCapacity; left > 0; left -= hawser.MaxEmitted {
		var messages []client.SaveOption
		for range min(left, hawser.MaxEmitted) {
			messages = append(messages, client.Emit(name, nil, client.CreateRecipient()))
		}
		if _, err := filler.Save(t.Context(), nil, messages...); err != nil {
			t.Fatal(err)
		}
	}
}

// collector counts the messages with a payload that an agent has consumed.
type collector struct {
	mu    sync.Mutex
	heard []string
}

// step takes messages until it has as many as one save can consume, or one with a payload.
func (c *collector) step(ctx context.Context, turn *agent.Turn[tally]) error {
	for range hawser.MaxConsumed {
		m, err := turn.Message(ctx)
		if err != nil {
			return err
		}
		if len(m.Payload) > 0 {
			c.mu.Lock()
			c.heard = append(c.heard, string(m.Payload))
			c.mu.Unlock()
			return nil
		}
	}
	return nil
}

func (c *collector) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.heard)
}

// Claim: a served step is not repeated while a consumer under Run stays full for a minute.
func TestServe_WaitsForAConsumerUnderRun(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const senders = 12
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		simtest.AwaitLevel(t, c)
		fillInbox(t, c, "consumer")
		for i := range senders {
			post(t, c, fmt.Sprint("chat/", i), "go")
		}
		var steps atomic.Int64
		service := agent.Service[tally]{Concurrency: 4, OnError: func(name string, err error) { t.Errorf("%s has failed: %v", name, err) }}
		serve(t, c, service, func(ctx context.Context, turn *agent.Turn[tally]) error {
			steps.Add(1)
			turn.Send("consumer", []byte("finding"))
			return hear(ctx, turn)
		})
		time.Sleep(time.Minute)
		var consumer collector
		cfg, _ := config("consumer")
		start(t, c, cfg, consumer.step)
		eventually(t, "all findings arrive", func() bool { return consumer.count() >= senders })
		time.Sleep(10 * time.Second)
		if n := steps.Load(); n != senders {
			t.Errorf("%d steps have run, want %d", n, senders)
		}
		if n := consumer.count(); n != senders {
			t.Errorf("%d findings have arrived, want %d", n, senders)
		}
	})
}
