// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

const testDay = 24 * time.Hour

func withTestClock(cfg *cluster.Config) { cfg.Tuning.TestClock = true }

// tryAdvance calls AdvanceClock at the first node, and returns the cluster's new time.
func tryAdvance(t *testing.T, c *hawsertest.Cluster, by *durationpb.Duration) (time.Time, error) {
	t.Helper()
	conn, err := simtest.Conn(c.Endpoint(0), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	resp, err := hawserv1.NewClusterClient(conn).AdvanceClock(t.Context(), &hawserv1.AdvanceClockRequest{By: by})
	return resp.GetHeader().GetMachineTime().AsTime(), wire.FromStatus(err)
}

// advanceTo advances the test clock, and fails unless the cluster's time is then ahead of this
// process's clock by offset.
func advanceTo(t *testing.T, c *hawsertest.Cluster, by, offset time.Duration) {
	t.Helper()
	now, err := tryAdvance(t, c, durationpb.New(by))
	if got := time.Until(now); err != nil || (got-offset).Abs() > 100*time.Millisecond {
		t.Fatalf("the cluster's time is %v ahead (%v), want %v", got, err, offset)
	}
}

// Claim: advances add up, and the time then runs at normal speed, also while the node is down. A
// claim survives an advance that is longer than its TTL.
func TestTestClock_KeepsRunning(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, withTestClock)
		got := askDue(t, c.Client())
		saveDue(t, c.Client(), "chat/owned", nil, client.WakeAt("chat", time.Now()))
		owned := wantDue(t, got, "chat/owned", hawser.DueWake)
		advanceTo(t, c, 0, 0)
		advanceTo(t, c, testDay, testDay)
		advanceTo(t, c, testDay, 2*testDay)
		time.Sleep(time.Minute)
		advanceTo(t, c, 0, 2*testDay)
		if v, err := owned.Save(t.Context(), []byte("still owned")); err != nil || time.Until(v.CreatedAt) < 2*testDay-time.Second {
			t.Fatalf("saved %+v: %v", v, err)
		}
		advanceTo(t, c, testDay, 3*testDay)
		c.Kill(0)
		time.Sleep(time.Minute)
		c.Restart(0)
		c.AwaitReady(0)
		advanceTo(t, c, 0, 3*testDay)
		time.Sleep(time.Minute)
		advanceTo(t, c, 0, 3*testDay)
	})
}

// Claim: an advance at once wakes a waiting worker, for a wake time and for a rate.
func TestTestClock_WakesWorkers(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, withTestClock)
		limited := client.Labels(map[string]string{hawser.LabelLimit: "key", hawser.LabelRate: "1/3600000"})
		saveDue(t, c.Client(), "chat/a", nil, client.WakeAt("chat", time.Now().Add(testDay)), limited)
		saveDue(t, c.Client(), "chat/b", nil, client.WakeAt("chat", time.Now().Add(testDay+time.Second)), limited)
		for i, by := range []time.Duration{2 * testDay, time.Hour} {
			name := []string{"chat/a", "chat/b"}[i]
			got := askDue(t, c.Client())
			time.Sleep(5 * time.Second)
			if len(got) > 0 {
				t.Fatalf("%s was due before the advance", name)
			}
			began := time.Now()
			if _, err := tryAdvance(t, c, durationpb.New(by)); err != nil {
				t.Fatal(err)
			}
			if due := wantDue(t, got, name, hawser.DueWake); !due.HasTestClock || time.Since(began) > 100*time.Millisecond {
				t.Fatalf("%s was granted after %v of virtual time: %+v", name, time.Since(began), due)
			}
		}
	})
}

// Claim: retention runs right after an advance, and does not wait for its next pass.
func TestTestClock_WakesRetention(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, withTestClock)
		if _, err := c.Client().SetRetention(t.Context(), "", hawser.Retention{KeepLast: 1, ExpireAfter: testDay}); err != nil {
			t.Fatal(err)
		}
		saveDue(t, c.Client(), "idle", nil)
		time.Sleep(5 * time.Second)
		if v, err := head(t, c.Client().Agent("idle")); err != nil || v.Number != aged.Version(1) {
			t.Fatalf("before the advance: %+v, %v", v, err)
		}
		advanceTo(t, c, 2*testDay, 2*testDay)
		time.Sleep(500 * time.Millisecond)
		if v, _ := head(t, c.Client().Agent("idle")); v.Number != 0 {
			t.Fatalf("the agent has not expired: %+v", v)
		}
	})
}

// Claim: a negative or excessive duration is rejected, and does not change the time.
func TestTestClock_InvalidDurations(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, withTestClock)
		const years = 30 * 365 * testDay
		advanceTo(t, c, years, years)
		for _, by := range []*durationpb.Duration{
			{Nanos: -1}, {Seconds: 1, Nanos: -1}, durationpb.New(years), durationpb.New(math.MaxInt64), {Seconds: 1e11}, {Seconds: math.MaxInt64}, {Seconds: math.MinInt64},
		} {
			if _, err := tryAdvance(t, c, by); !errors.Is(err, hawser.ErrInvalid) {
				t.Errorf("%v: got %v", by, err)
			}
		}
		advanceTo(t, c, 0, years)
	})
}

// Claim: a node without a test clock refuses even an advance of zero, and its data directory cannot
// be given a test clock later.
func TestTestClock_RefusedByOtherNodes(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1)
		for _, by := range []time.Duration{0, time.Hour} {
			if _, err := tryAdvance(t, c, durationpb.New(by)); !errors.Is(err, hawser.ErrRefused) || !strings.Contains(err.Error(), "hawser dev --test-clock") {
				t.Errorf("%v: got %v", by, err)
			}
		}
		c.Stop(0)
		cfg := c.Config(0)
		cfg.Tuning.TestClock, cfg.Join = true, nil
		if _, err := cluster.Open(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "created without a test clock") {
			t.Errorf("got %v", err)
		}
	})
}

// Claim: a client can open a session directly after an advance, although it has just heard the
// earlier time.
func TestTestClock_OpenSession(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, withTestClock)
		sender := c.Client()
		for day := range byte(3) {
			time.Sleep(time.Second)
			if err := sender.OpenSession(t.Context(), hawser.SessionID{1, day}); err != nil {
				t.Fatal(err)
			}
			advanceTo(t, c, testDay, time.Duration(day+1)*testDay)
			if err := sender.OpenSession(t.Context(), hawser.SessionID{2, day}); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// Claim: the data directory of a node with a test clock cannot start as an ordinary node.
func TestTestClock_DirectoryNeedsTheClock(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, withTestClock)
		c.Stop(0)
		cfg := c.Config(0)
		cfg.Tuning.TestClock = false
		if _, err := cluster.Open(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "belongs to a node with a test clock") {
			t.Errorf("got %v", err)
		}
	})
}

// Claim: a test clock requires a single node on loopback.
func TestTestClock_RequiresOneLocalNode(t *testing.T) {
	for name, change := range map[string]func(*cluster.Config){
		"three nodes":    func(cfg *cluster.Config) { cfg.BootstrapExpect = 3 },
		"join":           func(cfg *cluster.Config) { cfg.Join = []string{"127.0.0.1:7431"} },
		"client address": func(cfg *cluster.Config) { cfg.ClientAddr = "0.0.0.0:7420" },
		"HTTP address":   func(cfg *cluster.Config) { cfg.HTTPAddr = "0.0.0.0:7480" },
	} {
		cfg := cluster.Config{DataDir: "unused", Name: "n1", BootstrapExpect: 1, Tuning: cluster.Tuning{TestClock: true}}
		if err := cfg.Validate(); err != nil {
			t.Fatal(err)
		}
		change(&cfg)
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "test clock") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// Claim: a node with a test clock refuses an advance after another node has joined it.
func TestTestClock_RefusedAfterJoin(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, withTestClock)
		advanceTo(t, c, 0, 0)
		c.Configure(0, func(cfg *cluster.Config) { cfg.Tuning.TestClock, cfg.Join = false, []string{cfg.PeerAddr} }) // Join copies this configuration
		c.AwaitReady(c.Join())
		if _, err := tryAdvance(t, c, durationpb.New(time.Hour)); !errors.Is(err, hawser.ErrRefused) {
			t.Errorf("got %v", err)
		}
	})
}
