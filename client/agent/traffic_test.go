// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// traffic counts the bytes and the restores of its clients.
type traffic struct{ bytes, restores atomic.Int64 }

type countedConn struct {
	net.Conn

	bytes *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(b []byte) (int, error) {
	c.bytes.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func (f *traffic) dial(t *testing.T, nodes *hawsertest.Cluster) *client.Client {
	t.Helper()
	dialer := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := simtest.DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return countedConn{conn, &f.bytes}, nil
	})
	c, err := simtest.Client(client.Config{Endpoints: []string{nodes.Endpoint(0)}, DialOptions: []grpc.DialOption{dialer}, OnCall: func(call client.Call) {
		if call.Op == "restore" {
			f.restores.Add(1)
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Claim: a worker fetches nothing for a state that it has saved, and only the deltas of other workers' saves.
func TestServe_FetchesOnlyMissingDeltas(t *testing.T) {
	for _, count := range []int{1, 4} {
		t.Run(fmt.Sprint(count, " workers"), func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				const turns = 8
				nodes := simtest.StartCluster(t, 1, simtest.InMemory)
				heard := conversation(200 << 10)
				if _, err := client.SaveJSON(t.Context(), nodes.Client().Agent("chat/a"), tally{Heard: heard}); err != nil {
					t.Fatal(err)
				}
				var moved traffic
				var workers []*client.Client
				for range count {
					workers = append(workers, moved.dial(t, nodes))
				}
				for i := range count + turns {
					if i == count {
						moved.bytes.Store(0)
						moved.restores.Store(0)
					}
					heard = append(heard, fmt.Sprint(i))
					post(t, nodes.Client(), "chat/a", fmt.Sprint(i))
					stop := serveState(t, workers[i%count], agent.Service[tally]{}, hear)
					time.Sleep(100 * time.Millisecond)
					stop()
				}
				expectIdle(t, nodes.Client(), "chat/a", 0, heard...)
				if got := moved.bytes.Load() / turns; got == 0 || got > 10<<10 {
					t.Errorf("a turn has moved %d bytes, want up to 10 KiB", got)
				}
				if got := moved.restores.Load(); count == 1 && got != 0 {
					t.Errorf("the worker has restored its own state %d times", got)
				}
			})
		})
	}
}

// Claim: a question, the first message of an inbox, and a claim that ends after one step download little of a
// backlog.
func TestBacklog_IsNotDownloaded(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const name = "chat/planner"
		nodes := simtest.StartCluster(t, 1, simtest.InMemory)
		post(t, nodes.Client(), name, slices.Repeat([]string{strings.Repeat("x", 1<<10)}, 100)...)
		cfg, _ := config("oracle")
		start(t, nodes.Client(), cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			question, err := turn.Message(ctx)
			if err == nil {
				turn.Answer(question, nil)
			}
			return err
		})
		var moved traffic
		c := moved.dial(t, nodes)
		expectLittle := func(what string) {
			time.Sleep(time.Second)
			if got := moved.bytes.Swap(0); got == 0 || got > 20<<10 {
				t.Errorf("%s has moved %d bytes, want up to 20 KiB", what, got)
			}
		}
		for _, err := range c.Agent(name).Inbox(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			break
		}
		expectLittle("the first message")
		serveState(t, c, agent.Service[tally]{}, func(ctx context.Context, turn *agent.Turn[tally]) error {
			if _, err := turn.Ask(ctx, "oracle", nil); err != nil {
				return err
			}
			turn.With(client.Label(hawser.LabelListen, "false"))
			return hear(ctx, turn)
		})
		expectLittle("a served step with a question")
		if got, _ := head(t, c, name); len(got.Heard) != 1 {
			t.Errorf("the agent has taken %d messages, want 1", len(got.Heard))
		}
	})
}

// Claim: a step gets each message once, also from a node that ignores where a list of messages must begin.
func TestServe_SkipsMessagesThatItHasRead(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		nodes := simtest.StartCluster(t, 1, simtest.InMemory)
		var ignored atomic.Int64
		ignoreAfter := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			if list, ok := req.(*hawserv1.ListMessagesRequest); ok && list.GetAfter() > 0 {
				list.After = 0
				ignored.Add(1)
			}
			return invoke(ctx, method, req, reply, cc, opts...)
		}
		c, err := simtest.Client(client.Config{Endpoints: []string{nodes.Endpoint(0)}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(ignoreAfter)}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		texts := conversation(20 * 67)
		post(t, c, "chat/a", texts...)
		serveState(t, c, agent.Service[tally]{}, func(ctx context.Context, turn *agent.Turn[tally]) error {
			for {
				if err := hear(ctx, turn); err != nil {
					return err
				}
			}
		})
		time.Sleep(time.Second)
		expectIdle(t, c, "chat/a", 0, texts...)
		if ignored.Load() == 0 {
			t.Error("the worker has listed no messages")
		}
	})
}
