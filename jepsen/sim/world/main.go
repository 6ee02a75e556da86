// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package world runs one [Plan]: real nodes and real clients, on a simulated network, disks
// and clocks, in one testing/synctest bubble.
//
// Each world runs in its own process, which exits with it. As a result, a node's panic is an
// ordinary finding, no pool carries a channel from one bubble to the next, and nothing needs
// cleaning up.
package world

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/metrics"
	"runtime/pprof"
	"syscall"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/sim/goruntime"
)

// Result is the result of a run.
type Result struct {
	// Verdicts holds the checkers' verdicts, plus one for each failure seen in the cluster's own
	// behavior.
	Verdicts []check.Verdict
	// Ops counts the operations of clients.
	Ops int
	// Virtual is the time from the start of the nodes to the last check.
	Virtual time.Duration
}

// Environment returns the complete environment for a process that calls [Main]. Callers must add
// nothing, because every additional byte would shift memory addresses, change the order of maps,
// and so change the simulated run.
func Environment() []string {
	// Disable ML-KEM, which would take a twentieth of the run time in TLS handshakes between peers.
	return []string{"GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=3GiB", "GODEBUG=asyncpreemptoff=1,tlsmlkem=0", "TMPDIR=.", "TZ=UTC"}
}

// MaxCPUTime returns the CPU time after which a run is killed as an infinite loop. A wall-clock limit
// would be unreliable on a busy machine.
func MaxCPUTime(plan Plan) time.Duration {
	const idleSpeedup = 20 // a cluster without clients runs about 200 times as fast as real time
	limit := time.Minute + 3*plan.Duration
	for _, f := range plan.Faults {
		if kinds[f.Kind].isLong {
			limit += f.For / idleSpeedup
		}
	}
	return limit
}

// Main runs a plan and exits. The program must have been built with [goruntime.Link]. Main prints
// the [Result] as JSON, logs to standard error, and writes one history per cluster and
// visualizations of violations to the working directory. If profile is true, it also writes cpu.prof.
func Main(plan Plan, profile bool) {
	if !goruntime.IsLinked() {
		exitOn(errors.New("the simulation requires the runtime of jepsen/sim/goruntime"))
	}
	most := uint64(MaxCPUTime(plan).Seconds())
	exitOn(syscall.Setrlimit(syscall.RLIMIT_CPU, &syscall.Rlimit{Cur: most, Max: most}))
	async.VirtualTime = true
	if profile {
		f, err := os.Create("cpu.prof")
		exitOn(err)
		exitOn(pprof.StartCPUProfile(f))
	}
	// This channel is made outside of the bubble, so virtual time stops while the bubble waits for it.
	results := make(chan Result)
	go func() {
		result := <-results
		pprof.StopCPUProfile()
		exitOn(json.NewEncoder(os.Stdout).Encode(result))
		os.Exit(0)
	}()
	os.Args = os.Args[:1] // package testing reads flags
	testing.Main(func(string, string) (bool, error) { return true, nil }, []testing.InternalTest{{Name: "World", F: func(t *testing.T) {
		t.Helper()
		rng := rand.New(rand.NewPCG(plan.Seed, uint64(plan.Order)))
		cryptotest.SetGlobalRandom(t, rng.Uint64())
		goruntime.Seed(rng.Uint64())
		synctest.Test(t, func(t *testing.T) {
			t.Helper()
			go collect(rng)
			result, err := run(t.Context(), plan)
			exitOn(err)
			results <- result
			<-results // blocks until the process exits
		})
	}}}, nil, nil)
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "fatal error:", err)
		os.Exit(1)
	}
}

// gcInterval is the number of bytes allocated between garbage collections.
const gcInterval = 192 << 20

// collect runs the garbage collector when all other goroutines are idle.
func collect(rng *rand.Rand) {
	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	for next := uint64(gcInterval); ; time.Sleep(time.Second) {
		if metrics.Read(allocated); allocated[0].Value.Uint64() > next {
			synctest.Wait()
			goruntime.Collect(rng.Uint64())
			next = allocated[0].Value.Uint64() + gcInterval
		}
	}
}
