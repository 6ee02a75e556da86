// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package simtest runs tests with real nodes in virtual time, on a simulated loopback. Such a
// test waits for nothing, and a busy machine cannot make it miss a deadline.
//
//	func TestSomething(t *testing.T) {
//		simtest.Run(t, func(t *testing.T) {
//			c := simtest.StartCluster(t, 3)
//			...
//		})
//	}
//
// Virtual time stands still while a goroutine waits for a real socket, a process or a mutex. So a
// test reaches its nodes through [Client], [Conn], [DialContext] or http.DefaultClient, and holds no mutex while it
// sleeps. Outside a bubble every function of this package uses the machine's network.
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
	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// loopback is the network of the bubble that runs, nil if none does.
var loopback atomic.Pointer[simnet.Host]

// Run runs f in a bubble of testing/synctest. It panics in a parallel test: the process pools
// compressors with channels, which only the bubble that made them may use.
func Run(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Setenv("SIMTEST", "bubble") // panics in a parallel test
	if raceDetector {
		// The detector crashes when two processors run timers of one bubble at once (Go 1.26).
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
		// A bubble begins in 2000. Raft's metrics belong to the process, and would step through all years since.
		time.Sleep(time.Until(today.Truncate(time.Second)))
		loopback.Store(simnet.New(0).Host(netip.AddrFrom4([4]byte{127, 0, 0, 1})))
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not join its probes
		f(t)
	})
}
