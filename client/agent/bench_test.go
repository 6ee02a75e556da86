// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
)

// chatMessage is a message of a conversation with tool calls.
type chatMessage struct {
	Role, Content string
	Arguments     map[string]any `json:",omitempty"`
}

// reply returns the two messages of a step, which have 2.6 KB.
func reply(n int) []chatMessage {
	var text strings.Builder
	for i := 0; text.Len() < 2400; i++ {
		fmt.Fprintf(&text, "line %d of the file has the checksum %08x, as \"expected\".\n", i, uint32(n*100+i)*2654435761)
	}
	return []chatMessage{
		{Role: "assistant", Content: "I will read the next lines.", Arguments: map[string]any{"path": "src/main.go", "from": n}},
		{Role: "tool", Content: text.String()},
	}
}

// BenchmarkRun_ChatStep measures a step that takes a message and adds a reply. Each agent starts, and makes 16
// steps. The node runs in the same process, so profile with: go tool pprof -tagfocus side=worker
func BenchmarkRun_ChatStep(b *testing.B) {
	const steps = 16
	for _, size := range []int{200 << 10, 2 << 20} {
		b.Run(fmt.Sprint(size>>10, "KiB"), func(b *testing.B) {
			c := hawsertest.Start(b)
			var chat []chatMessage
			for n := range size / 2600 {
				chat = append(chat, reply(n)...)
			}
			if _, err := client.SaveJSON(b.Context(), c.Agent("template"), chat); err != nil {
				b.Fatal(err)
			}
			keepRunning(b, c)
			b.ReportAllocs()
			b.ResetTimer()
			for done := 0; done < b.N; done += steps {
				if err := runChat(b.Context(), c, fmt.Sprint("chat/", done), min(steps, b.N-done)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// keepRunning runs an idle agent until the benchmark ends, so that the others belong to one fleet.
func keepRunning(b *testing.B, c *client.Client) {
	b.Helper()
	var running sync.WaitGroup
	b.Cleanup(running.Wait)
	running.Go(func() {
		cfg, _ := config("idle")
		if err := agent.Run(b.Context(), c, cfg, awaitMessage); err != nil {
			b.Error(err)
		}
	})
}

// runChat forks the template, and runs the given number of steps.
func runChat(ctx context.Context, c *client.Client, name string, steps int) (err error) {
	if _, err := c.Agent("template").Fork(ctx, name); err != nil {
		return err
	}
	for range steps {
		if _, err := c.Send(ctx, name, []byte("continue")); err != nil {
			return err
		}
	}
	step := func(ctx context.Context, turn *agent.Turn[[]chatMessage]) error {
		if _, err := turn.Message(ctx); err != nil {
			return err
		}
		*turn.State = append(*turn.State, reply(len(*turn.State))...)
		steps--
		if steps == 0 {
			return agent.Done
		}
		return nil
	}
	pprof.Do(ctx, pprof.Labels("side", "worker"), func(ctx context.Context) {
		err = agent.Run(ctx, c, agent.Config[[]chatMessage]{Name: name, Logger: slog.New(slog.DiscardHandler)}, step)
	})
	return err
}

// BenchmarkServe_ChatTurn measures one message to a served chat of 1 MB, including the node and the sender.
func BenchmarkServe_ChatTurn(b *testing.B) {
	c := hawsertest.Start(b)
	var chat []chatMessage
	for n := range 1 << 20 / 2600 {
		chat = append(chat, reply(n)...)
	}
	if _, err := client.SaveJSON(b.Context(), c.Agent("chat/a"), chat); err != nil {
		b.Fatal(err)
	}
	ended := make(chan struct{}, 1)
	var s agent.Service[[]chatMessage]
	s.Config.OnEvent = func(e agent.Event) {
		if e.Kind == agent.Ended {
			ended <- struct{}{}
		}
	}
	serveState(b, c, s, func(ctx context.Context, turn *agent.Turn[[]chatMessage]) error {
		m, err := turn.Message(ctx)
		*turn.State = append((*turn.State)[2:], reply(int(m.Number)+len(chat))...)
		return err
	})
	sender := c.Sender()
	b.ReportAllocs()
	for b.Loop() {
		if _, err := sender.Send(b.Context(), "chat/a", nil); err != nil {
			b.Fatal(err)
		}
		<-ended
	}
}
