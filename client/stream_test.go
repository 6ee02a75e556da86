// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/lossy"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: receive-only streams end when their client is closed.
func TestClose_EndsStreams(t *testing.T) {
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	c, err := client.Dial(client.Config{Endpoints: []string{cluster.Endpoint(0)}})
	if err != nil {
		t.Fatal(err)
	}
	a := c.Agent("a")
	if _, err := a.Save(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	var listening sync.WaitGroup
	ended := make(chan string, 4)
	listen := func(what string, f func() error) {
		listening.Go(func() {
			if err := f(); err == nil {
				t.Errorf("%s ended without an error", what)
			}
			ended <- what
		})
	}
	listen("watch", func() (last error) {
		for _, last = range c.Watch(t.Context()) {
		}
		return last
	})
	listen("inbox", func() (last error) {
		for _, last = range a.Inbox(t.Context()) {
		}
		return last
	})
	listen("observe", func() (last error) {
		for _, last = range a.Observe(t.Context()) {
		}
		return last
	})
	listen("participate", func() error {
		return a.Participate(t.Context(), client.Participant{Prepare: func(context.Context, client.TxnRequest) ([]byte, error) { return nil, nil }})
	})
	time.Sleep(200 * time.Millisecond) // give some or all of the streams time to open
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	for range cap(ended) {
		select {
		case <-ended:
		case <-time.After(30 * time.Second):
			t.Fatal("something goes on after Close")
		}
	}
	listening.Wait()
}

// Claim: a program that follows more than a thousand agents can still save. The test is not
// parallel, because its streams can starve the leases of other tests on a busy machine.
func TestSave_BesideManyStreams(t *testing.T) {
	testutil.Medium(t)
	c := hawsertest.Start(t)
	ctx, cancel := context.WithCancel(t.Context())
	var listening, open sync.WaitGroup
	defer listening.Wait()
	defer cancel()
	for range 1100 {
		open.Add(1)
		listening.Go(func() {
			begun := sync.OnceFunc(open.Done)
			defer begun()
			for range c.Agent("a").Observe(ctx) {
				begun()
			}
		})
	}
	all := make(chan struct{})
	go func() {
		defer close(all)
		open.Wait()
	}()
	select {
	case <-all:
	case <-time.After(5 * time.Minute):
		cancel() // ends all the streams
		t.Fatal("some streams wait for others to end")
	}
	if _, err := c.Agent("b").Save(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
}

// Claim: a receive-only stream detects a frozen or vanished node whose connection stays open, and
// resumes on another node.
func TestObserve_SilentNode(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	cable := lossy.NewCable(t, cluster.Endpoint(0))
	c, err := client.Dial(client.Config{Endpoints: []string{cable.Addr()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
	defer cancel()
	var cut time.Time
	for holding, err := range c.Agent("a").Observe(ctx) {
		switch {
		case err != nil:
			t.Fatalf("the grant was not told: %v", err)
		case len(holding.Holders) > 0:
			if took := time.Since(cut); took > 25*time.Second {
				t.Errorf("the grant was told after %v", took)
			}
			return
		case cut.IsZero():
			cable.Cut()
			cable.Repair()
			cut = time.Now()
			claim, err := cluster.Client().Agent("a").Claim(t.Context(), client.TTL(time.Hour))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = claim.Release(context.WithoutCancel(t.Context())) }()
		}
	}
}

// Claim: receive-only streams leave a frozen node long before gRPC's pings break the connection,
// which takes at least 10 s.
func TestInbox_FrozenNode(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 3, simtest.InMemory)
		c := cluster.Client()
		heard := make(chan string)
		ctx, cancel := context.WithCancel(t.Context())
		var listening sync.WaitGroup
		defer listening.Wait()
		defer cancel()
		agents := []string{"a", "b", "c", "d", "e", "f"} // enough streams to reach all nodes
		send := func(text string) {
			for _, name := range agents {
				if _, err := c.Send(t.Context(), name, []byte(text)); err != nil {
					t.Fatal(err)
				}
			}
			for range agents {
				if got := <-heard; got != text {
					t.Errorf("heard %q, want %q", got, text)
				}
			}
		}
		for _, name := range agents {
			if _, err := c.Agent(name).Save(t.Context(), nil); err != nil {
				t.Fatal(err)
			}
			listening.Go(func() {
				for m, err := range c.Agent(name).Inbox(ctx) {
					if err != nil {
						return
					}
					select {
					case heard <- string(m.Payload):
					case <-ctx.Done():
					}
				}
			})
		}
		send("one")
		cluster.Freeze((cluster.Leader() + 1) % 3)
		began := time.Now()
		send("two")
		if took := time.Since(began); took >= 10*time.Second {
			t.Errorf("the last message was heard after %v", took)
		}
	})
}
