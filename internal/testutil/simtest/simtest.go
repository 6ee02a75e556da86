// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package simtest runs tests with real nodes in virtual time, on a simulated loopback network. Such
// tests do not wait in real time, and a busy machine cannot make them miss a deadline.
//
//	func TestSomething(t *testing.T) {
//		simtest.Run(t, func(t *testing.T) {
//			c := simtest.StartCluster(t, 3)
//			...
//		})
//	}
//
// Virtual time does not advance while a goroutine waits for a real socket, a process or a mutex. A
// test must therefore reach its nodes through [Client], [Conn], [DialContext] or
// http.DefaultClient, and must not sleep while holding a mutex. Outside a testing/synctest bubble,
// every function in this package uses the real network.
package simtest

import (
	"net/http"
	"net/netip"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// loopback is the network of the running bubble, or nil.
var loopback atomic.Pointer[simnet.Host]

// Run runs f in a testing/synctest bubble. It panics in a parallel test, because pooled compressors
// contain channels that only the bubble that created them may use.
func Run(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Setenv("SIMTEST", "bubble") // panics in a parallel test
	if testutil.Race {
		// The race detector crashes when two processors run the timers of one synctest bubble at
		// once (Go 1.26).
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	machine := http.DefaultClient.Transport
	http.DefaultClient.Transport = &http.Transport{DialContext: DialContext, DisableKeepAlives: true, DisableCompression: true}
	async.VirtualTime = true
	defer func() {
		http.DefaultClient.Transport = machine
		loopback.Store(nil)
		async.VirtualTime = false
		runtime.GC() // the second collection empties the pools
		runtime.GC()
	}()
	today := time.Now()
	synctest.Test(t, func(t *testing.T) {
		// Advance the virtual clock to the real date. A synctest bubble starts in the year 2000,
		// and Raft's metrics, which are process-wide, would step through every year since then.
		time.Sleep(time.Until(today.Truncate(time.Second)))
		loopback.Store(simnet.New(0).Host(netip.AddrFrom4([4]byte{127, 0, 0, 1})))
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its probe goroutines
		f(t)
	})
}
