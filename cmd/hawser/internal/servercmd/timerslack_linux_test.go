// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !cgo

package servercmd

import (
	"runtime"
	"syscall"
	"testing"
	"time"
)

// Claim: the timer slack is raised only for a node with few CPUs.
func TestRaiseTimerSlack(t *testing.T) {
	const initial = 50 * time.Microsecond
	reset := func() {
		if _, _, errno := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(initial), 0); errno != 0 {
			t.Fatal(errno)
		}
	}
	defer reset()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for procs, want := range map[int]time.Duration{1: initial, 2: timerSlack, 4: timerSlack, 5: initial} {
		reset()
		runtime.GOMAXPROCS(procs)
		raiseTimerSlack()
		if got, _, _ := syscall.Syscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0); time.Duration(got) != want {
			t.Errorf("%d CPUs: the slack is %v, want %v", procs, time.Duration(got), want)
		}
	}
}
