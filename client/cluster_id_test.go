// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// twoClusters returns a cluster of n nodes and a second cluster. The second cluster answers at some
// of the first cluster's addresses: the last ones, as many as the parameter foreign specifies.
func twoClusters(t *testing.T, n, foreign int) (own, other *fakecluster.Cluster) {
	t.Helper()
	own, other = fakecluster.Start(t, n), fakecluster.Start(t, max(foreign, 1))
	for i := range foreign {
		own.ReassignAddress(n-foreign+i, other, i)
	}
	return own, other
}

// A client stays with its cluster if the only responding address belongs to another cluster. The
// client executes nothing in the other cluster, and does not trust a "not found" from it. The log
// and the error both contain the address.
func TestIdentity_StaysWithItsCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		own, other := twoClusters(t, 4, 1)
		var log bytes.Buffer
		c := dialWith(t, own, client.Config{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))})
		a := c.Agent("a")
		save(t, a)
		for i := range 3 {
			own.StopNode(i)
		}
		synctest.Wait() // let the client notice the closed connection, or the next call would have an unknown outcome
		_, err := a.Save(t.Context(), []byte("y"))
		wantError(t, err, hawser.ErrUnavailable)
		if !strings.Contains(err.Error(), "node4.test:7420") {
			t.Errorf("the error does not name the foreign address: %v", err)
		}
		_, err = c.Agent("b").Restore(t.Context())
		wantError(t, err, hawser.ErrUnavailable)
		if _, err := c.Agent("b").Save(t.Context(), []byte("y")); err == nil || other.MaxExecutions() > 0 {
			t.Errorf("saved in the other cluster: %v", err)
		}
		if n := strings.Count(log.String(), "node4.test:7420"); n == 0 || strings.Count(log.String(), "level=ERROR") != 1 {
			t.Errorf("want one line about the address, got:\n%s", log.String())
		}
		for i := range 3 {
			own.StartNode(i)
		}
		own.Lead(1)
		if v, err := a.Save(t.Context(), []byte("y")); err != nil || v.Number != aged.Version(2) {
			t.Errorf("back in its cluster: version %d, %v", v.Number, err)
		}
	})
}

// If an address is reassigned while the client is connected, the client notices on the next
// connection, before it sends anything.
func TestIdentity_AddressIsReassigned(t *testing.T) {
	bubble(t, func(t *testing.T) {
		own, other := twoClusters(t, 1, 0)
		c := dial(t, own)
		a := c.Agent("a")
		save(t, a)
		own.ReassignAddress(0, other, 0)
		own.StopNode(0)
		var err error
		took := elapsed(func() { _, err = a.Save(t.Context(), []byte("y")) })
		wantError(t, err, hawser.ErrWrongCluster)
		if took > time.Second || other.MaxExecutions() > 0 || !strings.Contains(err.Error(), "restart the program") {
			t.Errorf("after %v: %v", took, err)
		}
		for _, err := range c.Watch(t.Context()) {
			wantError(t, err, hawser.ErrWrongCluster)
		}
		_, err = c.Lock(t.Context(), "l")
		wantError(t, err, hawser.ErrWrongCluster)
	})
}

// Clients switch permanently to a cluster that replaces theirs.
func TestIdentity_FollowsItsSuccessor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		own, next := twoClusters(t, 2, 0)
		c := dial(t, own)
		save(t, c.Agent("a"))
		next.Continues = own.ID
		next.NewGeneration()
		own.ReassignAddress(1, next, 0)
		own.StopNode(1)
		own.StopNode(0)
		synctest.Wait() // let the client notice the closed connection, or the next call would have an unknown outcome
		if _, err := c.Agent("b").Save(t.Context(), []byte("x")); err != nil || next.MaxExecutions() != 1 {
			t.Fatalf("the client has not gone over: %v", err)
		}
		own.StartNode(0)
		own.Lead(0)
		next.StopNode(0)
		synctest.Wait() // let the client notice the closed connection
		_, err := c.Agent("b").Save(t.Context(), []byte("y"))
		wantError(t, err, hawser.ErrUnavailable)
	})
}

// If the endpoints belong to different clusters, a new client chooses the cluster that has the most
// endpoints, even if another cluster responds first. A tie is an error that names all endpoints.
func TestIdentity_FirstContact(t *testing.T) {
	for name, test := range map[string]struct {
		foreign, down int
		want          error
	}{
		"most are its own":         {foreign: 1},
		"one of its own is down":   {foreign: 1, down: 1},
		"as many of either":        {foreign: 2, want: hawser.ErrWrongCluster},
		"as many of either answer": {foreign: 1, down: 2}, // the tie is broken because the client's own cluster lists the unresponsive endpoints as members
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				own, other := twoClusters(t, 4, test.foreign)
				for i := range test.down {
					own.StopNode(i)
				}
				own.Lead(test.down)
				for range 4 { // repeat, because the endpoints respond in random order
					c := dial(t, own, 3, 0, 1, 2)
					_, err := c.Agent(hawser.NewLeaseID().String()).Save(t.Context(), []byte("x"))
					if test.want != nil {
						wantError(t, err, test.want)
					} else if err != nil {
						t.Error(err)
					}
				}
				if other.MaxExecutions() > 0 {
					t.Error("saved in the other cluster")
				}
			})
		})
	}
}

// Dead endpoints delay only the first call, and only briefly.
func TestIdentity_FewEndpointsAnswer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		cluster.StopNode(1)
		cluster.StopNode(2)
		if took := elapsed(func() { save(t, c.Agent("a")) }); took > 3*time.Second {
			t.Errorf("the first save took %v", took)
		}
		if took := elapsed(func() { save(t, c.Agent("b")) }); took > 100*time.Millisecond {
			t.Errorf("the second save took %v", took)
		}
	})
}

// Claim: a client sends no call to a node of a release that is too old, and names the remedy. It still
// shows the members, and works as soon as the node is upgraded.
func TestIdentity_RefusesAnOldNode(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		bubble(t, func(t *testing.T) {
			own := fakecluster.Start(t, nodes)
			own.FeatureLevel = wire.OldestLevel - 1
			c := dialWith(t, own, client.Config{})
			if _, err := c.Cluster().Members(t.Context()); err != nil {
				t.Fatal(err)
			}
			_, err := c.Agent("a").Save(t.Context(), []byte("x"))
			wantError(t, err, hawser.ErrUnimplemented)
			if !strings.Contains(err.Error(), "upgrade all nodes") || own.MaxExecutions() > 0 {
				t.Fatalf("%v, after %d executions", err, own.MaxExecutions())
			}
			own.FeatureLevel = wire.OldestLevel
			save(t, c.Agent("a"))
		})
	}
}
