// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/auth"
)

// allow lets an identity write a prefix. It also adds the administrator that access control needs.
func (q *queueTester) allow(identity, prefix string) {
	q.t.Helper()
	q.do(&access.SetRule{Identity: "root", Role: auth.Admin})
	q.do(&access.SetRule{Identity: identity, Role: auth.Write, Namespace: hawser.DefaultNamespace, Prefix: prefix})
}

// A claim takes a slot of a shared limit, and counts as a start, only if its holder may write the
// queue's whole prefix. Without access control, and at level 4, every claim counts.
func TestQueues_OnlyUsersOfALimitHoldIt(t *testing.T) {
	for _, bound := range []string{"hawser.concurrency=1", "hawser.rate=1/3600000"} {
		for _, c := range []struct {
			level              uint32
			prefix             string
			isEnforced, counts bool
		}{
			{table.Level5, "chat/acme", true, false},
			{table.Level5, "chat", true, true},
			{table.Level5, "chat/acme", false, true},
			{table.Level4, "chat/acme", true, true},
		} {
			q := newQueueTester(t, c.level)
			q.allow("acme", c.prefix)
			q.do(&access.Enforce{On: c.isEnforced})
			labels := []string{"hawser.queue=chat", "hawser.wake=0", "hawser.limit=k", bound}
			q.do(q.saving("chat/acme/a", labels...))
			q.acquire("chat/acme/a", "acme")
			q.do(q.saving("chat/acme/a", labels...))
			q.do(q.saving("chat/globex/a", labels...))
			if got := len(q.do(q.claiming("chat", 1, "")).Due) == 0; got != c.counts {
				t.Errorf("%s, %+v: the claim counts: %t", bound, c, got)
			}
		}
	}
}

// A fork whose limit does not fit into a label with its scope is rejected, and changes nothing.
func TestQueues_ForkWithALongLimit(t *testing.T) {
	q := newQueueTester(t, table.Level5)
	q.do(q.saving("a", "hawser.limit="+strings.Repeat("k", 510)))
	fork := &history.Fork{Agent: agentID("chat/acme/a"), Request: q.request("chat/acme/a"), Source: agentID("a"), LimitScope: "chat/acme"}
	if res := q.try(fork); !errors.Is(res.Err, hawser.ErrInvalid) {
		t.Errorf("got %v", res.Err)
	}
	fsm.CheckStore(t, q.m)
}

// serveAll registers prefixes for an identity until one is refused, and returns their number.
func (q *queueTester) serveAll(namespace, owner string) (count int) {
	q.t.Helper()
	var commands []fsm.Command
	for i := range 1001 {
		commands = append(commands, &queue.Serve{Prefix: hawser.AgentID{Namespace: namespace, Name: fmt.Sprint("p", owner, "/", i)}, Owner: owner})
	}
	for _, res := range q.apply(commands...) {
		if res.Err == nil {
			count++
		} else if !errors.Is(res.Err, hawser.ErrRefused) {
			q.t.Fatal(res.Err)
		}
	}
	return count
}

// An identity gets 90 % of the served prefixes that others do not use, in a namespace and in the
// cluster. A caller without an identity gets all of them.
func TestQueues_ShareOfServedPrefixes(t *testing.T) {
	q := newQueueTester(t, table.Level5)
	want := func(namespace, owner string, want int) {
		t.Helper()
		if got := q.serveAll(namespace, owner); got != want {
			t.Fatalf("%q serves %d prefixes in %s, want %d", owner, got, namespace, want)
		}
	}
	want("open", "", 1000)
	want("n0", "acme", 900)
	want("n0", "globex", 90)
	want("n0", "acme", 900) // its prefixes stay served
	for i := 1; i < 8; i++ {
		want(fmt.Sprint("n", i), "acme", 900)
	}
	want("n8", "acme", 819) // 90 % of the 8,910 that others do not use, less 7,200
	want("n9", "acme", 0)
	q.do(&queue.Unserve{Prefix: hawser.AgentID{Namespace: "n0", Name: "pacme/0"}})
	want("n9", "acme", 1)
	want("n9", "globex", 793)
}

// Prefixes that were served before level 5 stay served, and belong to no identity's share.
func TestQueues_ServedPrefixesOfLevel4(t *testing.T) {
	q := newQueueTester(t, table.Level4)
	q.serveAll("n0", "")
	q.do(&fsm.RaiseLevel{Level: table.Level5})
	old := hawser.AgentID{Namespace: "n0", Name: "p/0"}
	q.do(&queue.Serve{Prefix: old, WakeLabel: "due", Owner: "acme"})
	q.do(&queue.Unserve{Prefix: old})
	if got := q.serveAll("n0", "globex"); got != 1 {
		t.Errorf("%d prefixes were added to a namespace with one free prefix", got)
	}
}
