// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package world runs one [Plan]: three real nodes and real clients, on a simulated network, disks and
// clocks, in one testing/synctest bubble.
//
// A world takes a process of its own, which ends with it. So a panic of a node is a finding like any
// other, no pool carries a channel from one bubble to the next, and nothing has to be cleaned up.
package world

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"runtime/pprof"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/virtual"
	"github.com/hawserdb/hawser/jepsen/check"
)

// BuildFlags returns the flags of the go command for a program that calls [Main].
func BuildFlags() []string { return []string{"-tags=sim", "-ldflags=-checklinkname=0 -s -w"} }

// Result is what a run has shown.
type Result struct {
	// Verdicts are those of the checkers, and one for each failure that the cluster itself has shown.
	Verdicts []check.Verdict
	// Ops counts the operations of clients.
	Ops int
	// Virtual is the time from the start of the nodes to the last check.
	Virtual time.Duration
}

// Main runs a plan and ends the process. It prints the [Result] as JSON, logs to standard error, and
// writes history.jsonl and pictures of violations into the working directory; with profile also cpu.prof.
func Main(plan Plan, profile bool) {
	exitOn(idleLocks())
	virtual.Time = true
	if profile {
		f, err := os.Create("cpu.prof")
		exitOn(err)
		exitOn(pprof.StartCPUProfile(f))
	}
	var seconds atomic.Int64
	go watchdog(&seconds)
	// This channel is made outside of the bubble, so virtual time stops while the bubble waits for it.
	results := make(chan Result)
	go func() {
		result := <-results
		pprof.StopCPUProfile()
		exitOn(json.NewEncoder(os.Stdout).Encode(result))
		os.Exit(0)
	}()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		exitOn(fmt.Errorf("standard input is closed: whoever started seed %d is gone", plan.Seed))
	}()
	os.Args = os.Args[:1] // package testing reads flags
	testing.Main(func(string, string) (bool, error) { return true, nil }, []testing.InternalTest{{Name: "World", F: func(t *testing.T) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			t.Helper()
			go func() {
				for range time.Tick(time.Second) {
					seconds.Add(1)
				}
			}()
			result, err := run(t.Context(), plan)
			exitOn(err)
			results <- result
			<-results // until the process ends
		})
	}}}, nil, nil)
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "fatal error:", err)
		os.Exit(1)
	}
}

// spinning is the processor time after which one virtual second counts as a loop without end. Real
// time would not do: the machine may be busy.
const spinning = time.Minute

// watchdog ends the process, with the stacks of all goroutines, when virtual time stands still.
func watchdog(seconds *atomic.Int64) {
	var seen int64
	var since time.Duration
	for range time.Tick(time.Second) {
		var usage syscall.Rusage
		exitOn(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		used := time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
		if now := seconds.Load(); now != seen {
			seen, since = now, used
		}
		if used-since > spinning {
			_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2) // the error below says enough
			exitOn(fmt.Errorf("one virtual second has taken %s of processor time", spinning))
		}
	}
}
