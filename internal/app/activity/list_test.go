// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/activity"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

var (
	checkpoint = client.ContentType(layout.CheckpointType)
	lines      = client.ContentType(layout.LinesType)
)

func uuid(n int) string { return fmt.Sprintf("%08x-0000-4000-8000-000000000000", n) }

// save saves an agent one second after the previous save.
func save(t *testing.T, c *client.Client, name string, options ...client.SaveOption) {
	t.Helper()
	time.Sleep(time.Second) // in virtual time
	if _, err := c.Agent(name).Save(t.Context(), []byte("{}"), options...); err != nil {
		t.Fatal(err)
	}
}

func newLister(t *testing.T) *activity.Lister {
	t.Helper()
	l := activity.NewLister()
	t.Cleanup(l.Close)
	return l
}

// listAll follows the pages of a query, and describes each item in one string.
func listAll(t *testing.T, l *activity.Lister, c *client.Client, q activity.Query) (items []string) {
	t.Helper()
	for {
		page, err := l.List(t.Context(), c, q)
		if err != nil {
			t.Fatal(err)
		}
		for _, item := range page.Items {
			items = append(items, fmt.Sprint(item.Name, " ", item.Kind, " ", item.Status))
		}
		if page.Next.String() == "" {
			return items
		}
		if err := q.After.UnmarshalText([]byte(page.Next.String())); err != nil {
			t.Fatal(err)
		}
	}
}

// Claim: each conversation and each run is one item, a save of any of its parts moves it to the top, and
// its root is the root that package thread defines.
func TestList(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		served, bare := uuid(1), uuid(2)
		save(t, c, "eino/ticket-7")
		save(t, c, "shop/runs/7", lines, client.Label("status.canceled", "yes"))
		save(t, c, "server/threads/"+served, client.Tags("status:error"))
		save(t, c, "langgraph/"+served, checkpoint)
		save(t, c, "claude/shop/1", lines)
		save(t, c, "mastra/threads/1", lines)
		save(t, c, "own/space%20", checkpoint, client.Label("status", "failed"))
		save(t, c, "langgraph/"+bare, checkpoint, client.Label(hawser.LabelAsks, "Sure?"))
		save(t, c, "langgraph/dead", checkpoint, client.Label(hawser.LabelLease, "00000000000000000000000000000001"), client.Label(hawser.LabelQueue, "langgraph"))
		save(t, c, "runs/old", client.Label("run", "waiting"), client.Label("question", "The run has failed: no. Try it again?"))
		save(t, c, "shop/runs/wrun_1", lines, client.Label("workflow", "order"), client.Label("status", "cancelled"))
		save(t, c, "mastra/runs/1", lines, client.Label("status.success", "yes"), client.Label("status.suspended", "yes"))
		save(t, c, "a2a/anna/1", client.Label("a2a.state", "3"))
		save(t, c, "tenant/chats/1", client.Label("chat.request", "1"))
		since := time.Now().Add(time.Second / 2)
		parts := []string{"own/space /tools:1", "mastra/observations/thread:1", "claude/shop/1/subagents/a", "langgraph/" + served + "/tools:1"}
		for i, contentType := range []client.SaveOption{checkpoint, lines, lines, checkpoint} {
			save(t, c, parts[i], contentType)
		}
		for _, name := range []string{"server/index", "server/work/" + served, "runs/timers/1", "workflow/hooks/1", "adk/app/anna", "mastra/observations/thread:2", "crew/writer"} {
			save(t, c, name, lines)
		}
		time.Sleep(time.Minute) // a thread counts as crashed only after a grace period

		all := []string{
			"server/threads/" + served + " langgraph-server failed",
			"claude/shop/1 claude ",
			"mastra/threads/1 mastra ",
			"own/space%20 langgraph failed",
			"tenant/chats/1 ai-sdk ",
			"a2a/anna/1 a2a done",
			"mastra/runs/1 mastra-run waiting",
			"shop/runs/wrun_1 workflow-sdk cancelled",
			"runs/old durable failed",
			"langgraph/dead langgraph crashed",
			"langgraph/" + bare + " langgraph waiting",
			"shop/runs/7 mastra-run cancelled",
			"eino/ticket-7 eino ",
		}
		for _, test := range []struct {
			query activity.Query
			want  []string
		}{
			{activity.Query{Limit: 100}, all},
			{activity.Query{Limit: 3}, all},
			{activity.Query{Limit: 1, Status: activity.Failed}, []string{all[0], all[3], all[8]}},
			{activity.Query{Limit: 1, Status: activity.Crashed}, all[9:10]},
			{activity.Query{Limit: 1, Status: activity.Running}, nil},
			{activity.Query{Limit: 100, Since: since}, all[:4]},
		} {
			if got := listAll(t, newLister(t), c, test.query); !slices.Equal(got, test.want) {
				t.Errorf("%+v:\n got %q\nwant %q", test.query, got, test.want)
			}
		}

		page, err := newLister(t).List(t.Context(), c, activity.Query{Limit: len(parts)})
		if err != nil || page.Conversations != 8 || page.Runs != 5 || !page.IsComplete || page.Items[0].Checkpoints == nil {
			t.Fatalf("the first page is %+v, %v", page, err)
		}
		for i, item := range page.Items {
			members, err := thread.Members(t.Context(), c, parts[len(parts)-1-i])
			if err != nil || len(members) == 0 || members[0].Name != item.Name {
				t.Errorf("the thread of item %s has the agents %q, %v", item.Name, thread.Names(members), err)
			}
		}
	})
}

// Claim: the scan skips the runs of the server's threads, and still finds the agents that follow them.
func TestList_SkipsTheServersRuns(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := cluster.Client()
		const batch = 64
		for first := 0; first < 3*hawser.MaxPage; first += batch {
			var saves []client.Saving
			for n := first; n < first+batch; n++ {
				saves = append(saves, client.SaveOf(c.Agent("server/runs/"+uuid(n%7)+"/"+uuid(n)), nil))
			}
			if _, err := c.SaveAll(t.Context(), saves...); err != nil {
				t.Fatal(err)
			}
		}
		save(t, c, "server/threads/"+uuid(0), client.Tags("status:idle"))
		save(t, c, "sessions/1", lines)

		counted, lists := countLists(t, cluster)
		want := []string{"sessions/1 openai ", "server/threads/" + uuid(0) + " langgraph-server done"}
		if got := listAll(t, newLister(t), counted, activity.Query{Limit: 10}); !slices.Equal(got, want) || lists.Load() != 2 {
			t.Errorf("got %q with %d lists, want %q with 2", got, lists.Load(), want)
		}
	})
}

// countLists returns a client that counts its calls of Agents.
func countLists(t *testing.T, cluster *hawsertest.Cluster) (*client.Client, *atomic.Int64) {
	t.Helper()
	var lists atomic.Int64
	return beforeLists(t, cluster, func() { lists.Add(1) }), &lists
}

// beforeLists returns a client that calls before ahead of each call of Agents.
func beforeLists(t *testing.T, cluster *hawsertest.Cluster, before func()) *client.Client {
	t.Helper()
	intercept := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if method == hawserv1.State_Agents_FullMethodName {
			before()
		}
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(intercept)}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}
