// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/proc/freeport"
)

// shop is a fake external service that the agents call. It deduplicates calls by their idempotency
// key, and records violations.
type shop struct {
	t     *testing.T
	addr  string
	flaky hawsertest.Flaky

	mu            sync.Mutex // guards all below
	server        *http.Server
	dropResponses bool                      // if true, the service executes calls but drops the responses
	orders        map[string]map[int]string // idempotency keys, by agent and order number
	keys          map[string]bool
	answers       map[string][]time.Time // response times, by agent
	repeats       int
	odd           []string
}

// openShop opens a service on loopback. It closes with the test.
func openShop(t *testing.T) *shop {
	t.Helper()
	port, err := freeport.Take(1) // the port stays reserved while the service is down
	if err != nil {
		t.Fatal(err)
	}
	s := &shop{t: t, addr: fmt.Sprintf("127.0.0.1:%d", port[0]), flaky: hawsertest.Flaky{Delay: 2 * time.Second}, orders: map[string]map[int]string{}, keys: map[string]bool{}, answers: map[string][]time.Time{}}
	s.open()
	t.Cleanup(s.close)
	return s
}

func (s *shop) url() string { return "http://" + s.addr }

func (s *shop) open() {
	listener, err := net.Listen("tcp", s.addr)
	if err != nil {
		s.t.Errorf("a service cannot come back: %v", err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	server := &http.Server{Handler: s.flaky.Handler(http.HandlerFunc(s.sell)), ReadHeaderTimeout: 10 * time.Second}
	s.server = server
	go func() { _ = server.Serve(listener) }() // Serve returns when s.close is called
}

func (s *shop) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.server.Close()
}

func (s *shop) sell(w http.ResponseWriter, r *http.Request) {
	name, key := r.FormValue("agent"), r.Header.Get("Idempotency-Key")
	n, _ := strconv.Atoi(r.FormValue("n"))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.orders[name] == nil {
		s.orders[name] = map[int]string{}
	}
	before, again := s.orders[name][n]
	switch {
	case again && before == key:
		s.repeats++
	case again:
		s.odd = append(s.odd, fmt.Sprintf("order %d of %s came under the keys %s and %s", n, name, before, key))
	case s.keys[key] || key == "":
		s.odd = append(s.odd, fmt.Sprintf("order %d of %s has the key %q of another one", n, name, key))
	case n != len(s.orders[name])+1:
		s.odd = append(s.odd, fmt.Sprintf("order %d of %s came after %d", n, name, len(s.orders[name])))
	}
	s.orders[name][n], s.keys[key] = key, true
	if !s.dropResponses {
		s.answers[name] = append(s.answers[name], time.Now())
	}
	_, _ = fmt.Fprintf(w, "receipt for order %d of %s", n, name)
}

// shopTroubles lists the faults of a service.
var shopTroubles = []struct {
	name    string
	trouble hawsertest.Trouble
}{
	{"service away: connections refused", hawsertest.Away},
	{"service busy: HTTP 503", hawsertest.Busy},
	{"service slow: answers after 2 s", hawsertest.Slow},
	{"service frozen: no answers", hawsertest.Frozen},
	{"answers lost after the call was carried out", hawsertest.Broken},
}

// inject applies a fault to the service until wait returns.
func (s *shop) inject(t hawsertest.Trouble, wait func()) {
	if t == hawsertest.Away {
		s.close()
		wait()
		s.open()
		return
	}
	s.setDeaf(t == hawsertest.Broken)
	s.flaky.Fail(t, 0)
	wait()
	s.flaky.Mend()
	s.setDeaf(false)
}

func (s *shop) setDeaf(deaf bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropResponses = deaf
}

// shuffled returns a function that yields 0 to n-1 repeatedly, in a new order each round.
func shuffled(rng *rand.Rand, n int) func() int {
	var left []int
	return func() int {
		if len(left) == 0 {
			left = rng.Perm(n)
		}
		next := left[0]
		left = left[1:]
		return next
	}
}

// answeredSince reports whether an agent has received a response since the given time.
func (s *shop) answeredSince(name string, then time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.answers[name]
	return len(all) > 0 && all[len(all)-1].After(then)
}

// ordered returns the number of an agent's orders.
func (s *shop) ordered(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.orders[name])
}
