// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// freezeTimeout is the max time for a process to stop. A process stops only after it has finished
// its disk I/O and the kernel has scheduled it, which can take seconds on a busy machine.
const freezeTimeout = 30 * time.Second

// Stuck reports whether node i cannot exit by itself because it is paused or its disk hangs.
func (r *Cluster) Stuck(i int) bool {
	return r.Paused(i) || r.Disks != nil && r.Disks[i].Hangs()
}

// Pause stops node i, and waits until the kernel reports it as stopped. Pauses nest: each needs a
// matching Resume. A failed Pause has no effect.
//
// The wait also ends without an error if another fault prevents the stop: if the process has
// exited, which Explain checks, or if it is blocked on a hung disk, and so stops only later.
func (r *Cluster) Pause(i int) error {
	p := r.Process(i)
	r.slots.change(i, func(at *slot) {
		if at.stops++; at.stops == 1 {
			at.since = time.Now()
		}
	})
	err := pollStop(p, func() (done bool, err error) {
		r.slots.change(i, func(at *slot) { // hold the lock, so that no SIGSTOP follows the last Resume
			if done = at.stops == 0; !done {
				err = p.Signal(syscall.SIGSTOP) // repeat the signal, because the SIGCONT of a clock fault discards it
			}
		})
		isBlocked := r.Disks != nil && r.Disks[i].Hangs() && stateOf(p) == blocked
		return done || isBlocked || !p.Running() || stateOf(p) == stopped, err
	})
	if err != nil {
		err = errors.Join(err, r.Resume(i))
	}
	return err
}

// longPause is the min pause after which a node's view of its peers is out of date.
const longPause = 2 * time.Second

// Begun returns the times at which node i started, or resumed after a long pause.
func (r *Cluster) Begun(i int) []time.Time { return slices.Clone(r.slots.get(i).begun) }

// Freeze sends SIGSTOP to p, and waits until the kernel reports it as stopped.
func Freeze(p *localcluster.Process) error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return pollStop(p, func() (bool, error) {
		if !p.Running() {
			return false, fmt.Errorf("process %d exited before it stopped", p.PID())
		}
		return stateOf(p) == stopped, nil
	})
}

// pollStop calls isDone until it returns true or an error, for at most freezeTimeout.
func pollStop(p *localcluster.Process, isDone func() (bool, error)) error {
	for end := time.Now().Add(freezeTimeout); ; time.Sleep(time.Millisecond) {
		if done, err := isDone(); done || err != nil {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("process %d did not stop within %v; its state is %q", p.PID(), freezeTimeout, stateOf(p))
		}
	}
}

// Paused reports whether the process of node i is stopped.
func (r *Cluster) Paused(i int) bool { return stateOf(r.Process(i)) == stopped }

// Resume undoes one Pause. The process continues after the last one.
func (r *Cluster) Resume(i int) (err error) {
	r.slots.change(i, func(at *slot) { // hold the lock on the nodes' state, to exclude a concurrent Pause
		if at.stops == 1 {
			if stood := time.Since(at.since); stood > longPause {
				at.begun = append(at.begun, time.Now())
			}
			at.stood = max(at.stood, time.Since(at.since))
		}
		if at.stops = max(at.stops-1, 0); at.stops == 0 {
			err = r.Process(i).Signal(syscall.SIGCONT)
		}
	})
	return err
}

// The states of a process, as the kernel reports them.
const (
	stopped = "T"
	blocked = "D"
)

// stateOf returns the state of p, or "" if p no longer exists.
func stateOf(p *localcluster.Process) string {
	found, _ := procfs.FindProcess(p.PID())
	return found.State
}
