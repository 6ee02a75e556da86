// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: every state that the gateway restores counts against the node's memory limit, including
// the buffers used to rebuild the state. This also applies to a state that is restored only as the
// base of a delta.
func TestServer_RestoresReserveMemory(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const size = 2 << 20
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		n := c.Node(0)
		s, err := gateway.New(gateway.Config{Endpoint: n.ClientAddr(), Dial: n.DialClient})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close(context.WithoutCancel(t.Context())) }()
		s.SetRoom(size * 3 / 2)
		n.HandleHTTP(s)
		node := &api{t, "http://" + n.HTTPAddr()}

		state := make([]byte, size)
		_, _ = rand.Read(state) // documented never to fail
		a := c.Client().Agent("a")
		for range 2 { // the first save stores a keyframe, and the second a delta
			state[0]++
			if _, err := a.Save(t.Context(), state); err != nil {
				t.Fatal(err)
			}
		}
		node.call("GET", "/v1/state/a", "").want(t, http.StatusTooManyRequests, "overloaded")
		node.call("GET", "/v1/diff/a?from=<v1>&to=<v1>", "").want(t, http.StatusTooManyRequests, "overloaded")
		node.call("GET", "/v1/state/a?version=<v1>", "").want(t, http.StatusOK, "") // the memory was released

		// If there is not enough memory to restore the previous version, the gateway saves the
		// whole state instead of a delta.
		first, err := c.Client().Agent("b").Save(t.Context(), state)
		if err != nil {
			t.Fatal(err)
		}
		node.call("PUT", "/v1/state/b", string(state[1:])).want(t, http.StatusCreated, "")
		found, err := c.Client().Agent("b").Restore(t.Context(), client.AtVersion(aged.Version(2)), client.DeltaFrom(first))
		if err != nil || found.Delta != nil {
			t.Errorf("the base was read: a delta of %d bytes, %v", len(found.Delta), err)
		}
	})
}

// Claim: a request takes its large states from the node's memory for them. It is rejected as overloaded while
// that memory is in use, and as too large if it can never fit. A state that a chain only passes through
// counts too.
func TestServer_SharesTheNodesMemory(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const budget = 4 << 20
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		n, memory := c.Node(0), flowcontrol.NewMemory(budget)
		s, err := gateway.New(gateway.Config{Endpoint: n.ClientAddr(), Dial: n.DialClient, Memory: 1, LargeStates: memory})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close(context.WithoutCancel(t.Context())) }()
		n.HandleHTTP(s)
		node := &api{t, "http://" + n.HTTPAddr()}
		block := make([]byte, 1<<20)
		_, _ = rand.Read(block)
		for name, mebibytes := range map[string][]int{"fits": {9}, "large": {14}, "was-large": {1, 9, 1}} {
			a := c.Client().Agent(name)
			for _, size := range mebibytes {
				if _, err := a.Save(t.Context(), bytes.Repeat(block, size)); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, name := range []string{"large", "was-large"} {
			got := node.call("GET", "/v1/state/"+name, "").want(t, http.StatusRequestEntityTooLarge, "too_large")
			if text := got.body; !strings.Contains(text, name) || !strings.Contains(text, "MiB of memory") {
				t.Errorf("the error is %s, want the agent and the memory that it needs", text)
			}
		}
		node.call("PUT", "/v1/state/large", strings.Repeat("x", 14<<20)).want(t, http.StatusRequestEntityTooLarge, "too_large")

		if !memory.TryAcquire(budget) {
			t.Fatal("the rejected requests still hold memory")
		}
		node.call("GET", "/v1/state/fits", "").want(t, http.StatusTooManyRequests, "overloaded")
		memory.Release(budget)

		node.call("GET", "/v1/state/fits", "", "Range: bytes=0-9").want(t, http.StatusPartialContent, "")
		synctest.Wait()
		if memory.TryAcquire(budget) {
			t.Fatal("the state that is cached for further ranges holds no memory")
		}
		time.Sleep(time.Minute)
		if !memory.TryAcquire(budget) {
			t.Error("the evicted state still holds memory")
		}
	})
}
