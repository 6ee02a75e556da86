// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package goruntime links a program with a changed copy of Go's runtime, and controls that runtime.
//
// The copy runs all goroutines on one thread, never preempts them, and takes every random choice from
// a seed: the order of goroutines, of select cases, of timers and of maps. It lets the time of a
// testing/synctest bubble pass while a goroutine waits for a mutex, and it can pause a group of goroutines
// and slow down its clock. A system call that blocks stops the whole program.
//
// Only the runtime is compiled again. The linker takes it in place of the usual one, and refuses it
// if the changes reach anything that other packages were compiled with.
package goruntime

import (
	"runtime"
	"time"
	"unsafe"
)

// hooks are functions of the changed runtime.
var hooks struct {
	seed   func(uint64)
	join   func(group unsafe.Pointer)
	resume func()
	now    func() int64
}

//nolint:unused // the changed runtime calls it at its start
func offer(seed func(uint64), join func(unsafe.Pointer), resume func(), now func() int64) {
	hooks.seed, hooks.join, hooks.resume, hooks.now = seed, join, resume, now
}

// IsLinked reports whether this program has the changed runtime. Everything but [Link] needs it.
func IsLinked() bool { return hooks.seed != nil }

// Seed begins the runtime's random choices anew.
func Seed(seed uint64) { hooks.seed(seed) }

// Now returns the bubble's time, whichever group calls it.
func Now() time.Time { return time.Unix(0, hooks.now()) }

// Collect collects garbage, whose course depends on real time, and then calls [Seed]. Call it while no
// other goroutine can run, and switch other collections off.
func Collect(seed uint64) {
	runtime.GC()
	Seed(seed)
}

// Group is the goroutines of one simulated process. It needs no lock, because no goroutine is preempted.
type Group struct {
	// The runtime reads the first three fields by their offsets.
	speed, born int64
	isPaused    bool

	hasEnded bool
	pauses   int
}

// groups keeps every group alive: the garbage collector does not see the runtime's pointers to them.
var groups []*Group

// NewGroup returns a group without goroutines. Its clock begins at [Now] and runs at speed, in percent of the
// bubble's, from 1 to 100. The clock drives time.Now and all timers that goroutines of the group set.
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

// Pause stops each goroutine of the group at its next wait, while time goes on. Pauses may overlap.
func (g *Group) Pause() (resume func()) {
	g.set(g.pauses+1, g.hasEnded)
	return func() { g.set(g.pauses-1, g.hasEnded) }
}

// End lets the goroutines run from now on, whatever pauses there are, so that they can return.
func (g *Group) End() { g.set(g.pauses, true) }

func (g *Group) set(pauses int, hasEnded bool) {
	g.pauses, g.hasEnded, g.isPaused = pauses, hasEnded, pauses > 0 && !hasEnded
	hooks.resume()
}
