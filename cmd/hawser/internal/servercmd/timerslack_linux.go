// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"runtime"
	"syscall"
	"time"
)

const (
	// timerSlack is the time by which the kernel may delay a timer of the process. It equals the
	// resolution of Go's own timers in an idle process.
	timerSlack = time.Millisecond
	// The slack is raised only if GOMAXPROCS is in this range. With one CPU, no goroutine runs during
	// an fsync until the runtime's monitor thread wakes. With many CPUs, that thread is a small part of
	// the load, and the slack would slow the start of further threads in a burst.
	minSlackProcs, maxSlackProcs = 2, 4
)

// raiseTimerSlack makes the Go runtime poll less often. While a goroutine runs or waits for an fsync,
// the runtime's monitor thread sleeps for only 20 µs at a time. In a virtual machine, those wakeups
// take a tenth of the CPU time of a node with few clients.
func raiseTimerSlack() {
	if procs := runtime.GOMAXPROCS(0); procs < minSlackProcs || procs > maxSlackProcs {
		return
	}
	// The call fails in builds with cgo and in some sandboxes. The node then keeps the default slack.
	_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
}
