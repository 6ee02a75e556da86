// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package goruntime links a program with a patched copy of Go's runtime, and controls that runtime.
//
// The patched runtime runs all goroutines on one thread, never preempts them, and derives every
// random choice from a seed: the order of goroutines, select cases, timers and maps. It advances
// the time of a testing/synctest bubble while a goroutine waits for a mutex, and it can pause a
// group of goroutines and slow down the group's clock. A blocking system call stops the whole
// program.
//
// Only the runtime is recompiled. The linker uses it in place of the standard runtime, and rejects
// it if the patches affect anything that other packages were compiled against.
package goruntime

import (
	"runtime"
	"time"
	"unsafe"
)

// hooks holds functions of the patched runtime.
var hooks struct {
	seed   func(uint64)
	join   func(group unsafe.Pointer)
	resume func()
	now    func() int64
}

//nolint:unused // the patched Go runtime calls this function at startup
func offer(seed func(uint64), join func(unsafe.Pointer), resume func(), now func() int64) {
	hooks.seed, hooks.join, hooks.resume, hooks.now = seed, join, resume, now
}

// IsLinked reports whether this program uses the patched runtime. Everything except [Link] requires
// it.
func IsLinked() bool { return hooks.seed != nil }

// Seed reseeds the runtime's random choices.
func Seed(seed uint64) { hooks.seed(seed) }

// Now returns the virtual time of the synctest bubble, ignoring the clock of the caller's [Group].
func Now() time.Time { return time.Unix(0, hooks.now()) }

// Collect runs the garbage collector and then calls [Seed]. Reseeding keeps the simulation
// deterministic, because the course of a collection depends on real time. Call Collect while no
// other goroutine can run, with automatic collection disabled.
func Collect(seed uint64) {
	runtime.GC()
	Seed(seed)
}

// Group is the goroutines of one simulated process. It needs no lock, because no goroutine is preempted.
type Group struct {
	// The patched Go runtime reads the first three fields by their offsets, so their order must not
	// change.
	speed, born int64
	isPaused    bool

	hasEnded bool
	pauses   int
}

// groups keeps every group alive: the garbage collector does not see the runtime's pointers to them.
var groups []*Group

// NewGroup returns an empty group. Its clock starts at [Now] and runs at speed percent of the
// bubble's clock, from 1 to 100. The clock drives time.Now and all timers that the group's
// goroutines set.
func NewGroup(speed int) *Group {
	groups = append(groups, &Group{speed: int64(speed), born: hooks.now()})
	return groups[len(groups)-1]
}

// Go runs f in a new goroutine of the group. All goroutines that f starts belong to the group too,
// also those of time.AfterFunc.
func (g *Group) Go(f func()) {
	go func() {
		hooks.join(unsafe.Pointer(g))
		f()
	}()
}

// Pause stops each goroutine of the group at its next wait, while time keeps advancing. Pauses may
// overlap.
func (g *Group) Pause() (resume func()) {
	g.set(g.pauses+1, g.hasEnded)
	return func() { g.set(g.pauses-1, g.hasEnded) }
}

// End overrides all current and future pauses, so that the goroutines can return.
func (g *Group) End() { g.set(g.pauses, true) }

func (g *Group) set(pauses int, hasEnded bool) {
	g.pauses, g.hasEnded, g.isPaused = pauses, hasEnded, pauses > 0 && !hasEnded
	hooks.resume()
}
