// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"context"
	"crypto/rand"
	"net/http"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/gateway"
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
