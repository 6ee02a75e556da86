// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package registry_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/registry"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// register registers an instance in this process. The returned stop function ends the registration
// and waits until it has ended.
func register(t *testing.T, c *client.Client, r registry.Registration) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- registry.Register(ctx, c, r) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("register: %v", err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// dial returns a client of the cluster with the given instance name.
func dial(t *testing.T, cluster *hawsertest.Cluster, instance string) *client.Client {
	t.Helper()
	var endpoints []string
	for i := range cluster.Size() {
		endpoints = append(endpoints, cluster.Endpoint(i))
	}
	c, err := client.Dial(client.Config{Endpoints: endpoints, Instance: instance})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Claim: a directory survives the leader's death. Its instances stay listed, none looks idle to the
// new leader, and new instances are found. No goroutine outlives Close or the end of a
// registration.
func TestDirectory_LeaderDies(t *testing.T) {
	testutil.Medium(t)
	cluster := hawsertest.StartCluster(t, 3)
	var stops []func()
	add := func(name string) {
		stops = append(stops, register(t, dial(t, cluster, name), registry.Registration{Service: "s", Address: "at " + name, Load: func() float64 { return 5 }}))
	}
	add("one")
	add("two")
	d, err := registry.Open(t.Context(), cluster.Client(), "s")
	if err != nil {
		t.Fatal(err)
	}
	loads := func() (loads string) {
		instances, _ := d.Instances()
		for _, i := range instances {
			loads += fmt.Sprintf("%s=%v ", i.Name, i.Load)
		}
		return loads
	}
	const two = "one=5 two=5 "
	eventually(t, "loads are known", func() bool { return loads() == two })
	cluster.KillLeader()
	add("three")
	began := time.Now()
	found := eventually(t, "one that comes is found", func() bool {
		l := loads()
		if !strings.HasPrefix(l, "one=5 ") || !strings.HasSuffix(l, "two=5 ") {
			t.Fatalf("%v after the kill: %q", time.Since(began), l)
		}
		return l == "one=5 three=5 two=5 "
	})
	if _, age := d.Instances(); age > 2*time.Second {
		t.Errorf("what is known is %v old", age)
	}
	t.Logf("found %v after the kill", found.Round(time.Millisecond))
	d.Close()
	for _, stop := range stops {
		stop()
	}
	if left := running("client/registry.("); left != "" {
		t.Errorf("still running:\n%s", left)
	}
}

// Claim: if the leader does not know an instance's load, the directory keeps the last reported
// load. Method: the instance stops reporting a load, and a second instance triggers a refresh.
func TestDirectory_KeepsTheLastLoad(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1, simtest.Alone)
	c := cluster.Client()
	d, err := registry.Open(t.Context(), c, "s")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	var silent atomic.Bool
	register(t, dial(t, cluster, "one"), registry.Registration{Service: "s", Address: "a", Load: func() float64 {
		if silent.Load() {
			return math.NaN()
		}
		return 5
	}})
	load := func() float64 {
		instances, _ := d.Instances()
		if len(instances) == 0 {
			return 0
		}
		return instances[0].Load
	}
	eventually(t, "the load is known", func() bool { return load() == 5 })
	silent.Store(true)
	eventually(t, "the leader knows none", func() bool {
		for h, err := range c.Health(t.Context(), "s/") {
			if err == nil && len(h.Report.Metrics) == 0 {
				return true
			}
		}
		return false
	})
	register(t, dial(t, cluster, "two"), registry.Registration{Service: "s", Address: "b"})
	eventually(t, "it looks again", func() bool { return len(names(d)) == 2 })
	if load() != 5 {
		t.Errorf("its load is %v", load())
	}
}

// running returns the goroutine stacks that contain part.
func running(part string) (stacks string) {
	buffer := make([]byte, 4<<20)
	for stack := range strings.SplitSeq(string(buffer[:runtime.Stack(buffer, true)]), "\n\n") {
		if strings.Contains(stack, part) {
			stacks += stack + "\n\n"
		}
	}
	return stacks
}

// lines collects log output.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) has(part string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), part)
}

// Claim: an instance that waits for a live instance of the same name logs a warning, and the live
// instance does not.
func TestRegister_LogsNameConflict(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1, simtest.Alone)
	d, err := registry.Open(t.Context(), cluster.Client(), "s")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	var logs [2]lines
	for i := range logs {
		register(t, dial(t, cluster, "same"), registry.Registration{
			Service: "s", Address: fmt.Sprint(i), TTL: ttl, Logger: slog.New(slog.NewTextHandler(&logs[i], nil)),
		})
		eventually(t, "the first is there", func() bool { return len(names(d)) == 1 })
	}
	const told = "another instance may have the same name"
	eventually(t, "the second one says so", func() bool { return logs[1].has(told) })
	if instances, _ := d.Instances(); logs[0].has(told) || len(instances) != 1 || instances[0].Address != "0" {
		t.Errorf("%+v; the first one says it too: %v", instances, logs[0].has(told))
	}
}

// Claim: a refused registration suggests a grant for the service, which also covers later processes.
func TestRegister_SuggestsGrantForTheService(t *testing.T) {
	c := hawsertest.StartCluster(t, 1)
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	dial := func(token string) *client.Client {
		conn, err := client.Dial(client.Config{Endpoints: []string{c.Endpoint(0)}, Token: token})
		check(err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	var admin string
	c.Eventually("the cluster creates tokens", func() (err error) {
		admin, _, err = c.Client().Access().CreateAdminToken(t.Context(), "root", 0)
		return err
	})
	access := dial(admin).Access()
	token, _, err := access.CreateToken(t.Context(), "ci", 0)
	check(err)
	check(access.Grant(t.Context(), client.AccessRule{Identity: "ci", Role: "write", Namespace: hawser.DefaultNamespace, Prefix: "other"}))
	check(access.Enforce(t.Context(), true))
	err = registry.Register(t.Context(), dial(token), registry.Registration{Service: "search", Address: "a:1"})
	if !errors.Is(err, hawser.ErrPermissionDenied) || !strings.HasSuffix(err.Error(), "hawser access grant ci write search") {
		t.Errorf("got %v", err)
	}
}
