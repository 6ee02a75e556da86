// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// start returns a scripted cluster of n nodes, and a client of the given endpoints, or of all by
// default.
func start(t *testing.T, n int, endpoints ...int) (*fakecluster.Cluster, *client.Client) {
	t.Helper()
	cluster := fakecluster.Start(t, n)
	return cluster, dial(t, cluster, endpoints...)
}

func dial(t *testing.T, cluster *fakecluster.Cluster, endpoints ...int) *client.Client {
	t.Helper()
	all := cluster.Endpoints()
	chosen := all
	if len(endpoints) > 0 {
		chosen = nil
		for _, i := range endpoints {
			chosen = append(chosen, all[i])
		}
	}
	return dialWith(t, cluster, client.Config{Endpoints: chosen})
}

// dialWith returns a client of cluster that takes its other settings from cfg.
func dialWith(t *testing.T, cluster *fakecluster.Cluster, cfg client.Config) *client.Client {
	t.Helper()
	if cfg.Endpoints == nil {
		cfg.Endpoints = cluster.Endpoints()
	}
	cfg.Instance, cfg.DialOptions = "test", cluster.DialOptions()
	c, err := client.Dial(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func wantError(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("error %v, want one that matches %v", err, target)
	}
}

func wantNumber(t *testing.T, v hawser.Version, err error, number uint64) {
	t.Helper()
	if err != nil {
		t.Fatalf("got error %v, want version %d", err, number)
	}
	if v.Number != number {
		t.Fatalf("got version %d, want %d", v.Number, number)
	}
}

var bubble = simtest.Run

// goroutines counts the goroutines in the caller's bubble. runtime.NumGoroutine would count the
// whole process, including goroutines that are about to exit.
func goroutines() int {
	stacks := make([]byte, 4<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	head, _, _ := bytes.Cut(stacks, []byte("\n")) // the first line has the form "goroutine 9 [running, synctest bubble 1]:"
	_, mine, ok := bytes.Cut(head, []byte("synctest bubble "))
	if !ok || len(stacks) == cap(stacks) {
		panic(fmt.Sprintf("count goroutines: %d bytes of stacks that begin with %s", len(stacks), head))
	}
	return bytes.Count(stacks, append([]byte("synctest bubble "), mine...))
}

// elapsed returns how long f takes, on the bubble's clock.
func elapsed(f func()) time.Duration {
	begin := time.Now()
	f()
	return time.Since(begin)
}

// recorder collects values from concurrent handlers.
type recorder[T any] struct {
	mu    sync.Mutex
	items []T
}

func (r *recorder[T]) add(item T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.items = append(r.items, item)
}

// take returns the values collected since the last call.
func (r *recorder[T]) take() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	items := r.items
	r.items = nil
	return items
}

// noise returns n incompressible bytes, determined by seed.
func noise(n int, seed ...byte) []byte {
	state := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{append(seed, 1)[0]}).Read(state) // never fails
	return state
}
