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
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// loopback is the network of the running bubble, or nil.
var loopback atomic.Pointer[simnet.Host]

// Run runs f in a testing/synctest bubble. It panics in a parallel test, because pooled compressors
// contain channels that only the bubble that created them may use.
func Run(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Setenv("SIMTEST", "bubble") // panics in a parallel test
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
	simnet.Test(t, func(t *testing.T, host *simnet.Host) {
		t.Helper()
		loopback.Store(host)
		f(t)
	})
}
