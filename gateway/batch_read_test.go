// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// serveSmallNode starts a node that has memory for one of its agents "a" and "b", but not for both. The state
// of its agent "small" fits beside either.
func serveSmallNode(t *testing.T) (*api, *gateway.Server) {
	t.Helper()
	const size = 256 << 10
	c := simtest.StartCluster(t, 1, simtest.InMemory)
	n := c.Node(0)
	s, err := gateway.New(gateway.Config{Endpoint: n.ClientAddr(), Dial: n.DialClient})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close(context.Background()) })
	s.SetRoom(size * 3 / 2)
	n.HandleHTTP(s)
	for name, length := range map[string]int{"a": size, "b": size, "small": 10} {
		state := make([]byte, length)
		_, _ = rand.Read(state) // documented never to fail
		if _, err := c.Client().Agent(name).Save(t.Context(), state); err != nil {
			t.Fatal(err)
		}
	}
	return &api{t, "http://" + n.HTTPAddr()}, s
}

// Claim: a request for newest versions waits for memory, for 5 s in total. A request for numbered versions
// does not wait. Method: virtual time.
func TestStates_WaitForMemory(t *testing.T) {
	for _, tt := range []struct {
		name, version  string
		busyFor, takes time.Duration
		overloaded     int
	}{
		{"newest versions on a busy node", "0", 3 * time.Second, 3 * time.Second, 0},
		{"newest versions on a full node", "0", time.Hour, 5 * time.Second, 2},
		{"numbered versions", "<v1>", time.Hour, 0, 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				node, s := serveSmallNode(t)
				release := sync.OnceFunc(s.Occupy(t, 256<<10))
				defer release()
				defer time.AfterFunc(tt.busyFor, release).Stop()
				began := time.Now()
				ask := fmt.Sprintf(`{"deltas":true,"get":[{"agent":"small","version":%[1]s},{"agent":"a","version":%[1]s},{"agent":"b","version":%[1]s}]}`, tt.version)
				got := node.call("POST", "/v1/states", ask).want(t, http.StatusOK, "")
				if took := time.Since(began).Round(time.Second); took != tt.takes {
					t.Errorf("the request took %v, want %v", took, tt.takes)
				}
				if n := strings.Count(got.body, `"code":"overloaded"`); n != tt.overloaded {
					t.Errorf("%d states are overloaded, want %d", n, tt.overloaded)
				}
			})
		})
	}
}

// Claim: a response without deltas releases its previous state before it waits for memory.
func TestStates_WaitWithoutThePreviousState(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const pairs = 40 // a pause before each state would use up the request's wait
		node, _ := serveSmallNode(t)
		ask := `{"get":[` + strings.Repeat(`{"agent":"a"},{"agent":"b"},`, pairs) + `{"agent":"b"}]}`
		got := node.call("POST", "/v1/states", ask).want(t, http.StatusOK, "")
		states := restored(t, got.body)
		if len(states) != 2*pairs+1 {
			t.Fatalf("got %d states, want %d", len(states), 2*pairs+1)
		}
		for i, state := range states {
			if len(state.body) != 256<<10 {
				t.Errorf("state %d has %d bytes, want 256 KiB", i, len(state.body))
			}
		}
	})
}
