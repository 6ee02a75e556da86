// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/proc/procfs"
)

const (
	// minSaves is the number of saves that must be observed before inactivity can indicate a hang.
	minSaves = 3
	// minCPUShare is the fraction of a core above which a process counts as working and not just
	// waiting.
	minCPUShare = 0.03
	// exitKilled is the exit code with which shells report SIGKILL.
	exitKilled = 128 + 9
)

// Witness gathers evidence about a program that sends no health reports. The program may be written
// in any language. A Witness is meant for a [Subject] that starts the program itself. It watches
// the agent's saves and the standard error that is written to the Witness. On Linux it also watches
// CPU time and memory. One Witness serves all consecutive runs of a program. It is safe for
// concurrent use.
//
// A run is inactive while it does not save, write output or use the CPU. After three saves, a run
// appears to hang if its inactivity exceeds both 20 s and four times the longest earlier period of
// inactivity. Each hang counts as such a period, so a program that only needed more time finishes
// in a later run. A run that listens on a TCP port is a server and may be idle indefinitely. While
// an effect that the run started is open, the limit is at least 10 minutes.
type Witness struct {
	// head returns the number of the agent's newest version, and computed returns the CPU time of a
	// process.
	head     func(ctx context.Context) (uint64, error)
	computed func(pid int) time.Duration
	listens  func(pid int) bool
	files    procfs.Files
	journal  journal

	mu sync.Mutex
	// longest is the longest period of inactivity outside effects. longestEffect is the longest
	// period of inactivity during an effect.
	longest, longestEffect time.Duration
	run                    witnessed
}

// witnessed holds what a [Witness] has observed during one run of the supervised program.
type witnessed struct {
	pid    int
	tail   *tail
	memory memorySample
	// version is the newest version at the last poll, and is valid if isKnown is set. saves counts
	// the new versions that polls have found.
	version uint64
	isKnown bool
	saves   int
	// first is the number of the agent's newest version before the current run of the program saved
	// anything.
	first uint64
	// effect is the ID of an effect that was found to be in flight, or "" if there is none.
	effect string
	// active is the last time that the supervised program saved or wrote output. quiet is the last
	// time that it saved, wrote output or used the CPU.
	active, quiet time.Time
	// used is the supervised program's total CPU time at the last sample, and sampled is the time
	// of that sample.
	used    time.Duration
	sampled time.Time
	polled  time.Time
}

// NewWitness returns a witness for the program of an agent.
func NewWitness(a *client.Agent) *Witness {
	head := func(ctx context.Context) (uint64, error) {
		v, err := a.ShowVersion(ctx, 0)
		if errors.Is(err, hawser.ErrNotFound) {
			return 0, nil
		}
		return v.Number, err
	}
	return &Witness{head: head, computed: procfs.CPUTime, listens: procfs.Listens, files: "/", journal: a, run: witnessed{tail: &tail{}}}
}

// Begin must be called before each start of the supervised program. Call Started once the program's
// process exists.
func (w *Witness) Begin(ctx context.Context) {
	w.mu.Lock()
	w.run = witnessed{tail: &tail{}}
	w.mu.Unlock()
	w.poll(ctx)
}

// Started records the process ID of the supervised program.
func (w *Witness) Started(pid int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.run.pid = pid
	w.run.memory.update(w.files, pid)
}

// Write receives the standard error of the supervised program.
func (w *Witness) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.recordActivityLocked()
	return w.run.tail.Write(b)
}

func (w *Witness) recordActivityLocked() {
	r, now := &w.run, time.Now()
	switch {
	case r.effect != "":
		w.longestEffect = max(w.longestEffect, now.Sub(r.quiet))
	case !r.quiet.IsZero():
		w.longest = max(w.longest, now.Sub(r.quiet))
	}
	r.active, r.quiet = now, now
}

// poll checks whether the agent was saved. Time during which the store does not respond does not
// count as inactivity.
func (w *Witness) poll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, progressPollTimeout)
	defer cancel()
	version, err := w.head(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	r := &w.run
	r.polled = time.Now()
	switch {
	case err != nil || !r.isKnown:
		r.active, r.quiet = r.polled, r.polled
	case version != r.version:
		r.saves += int(min(version-r.version, minSaves))
		w.recordActivityLocked()
	}
	if !r.isKnown {
		r.first = version
	}
	if err == nil {
		r.version, r.isKnown = version, true
	}
}

// Running returns the observations of the supervised program while it is still running. It queries
// the store and the kernel at most once per second.
func (w *Witness) Running(ctx context.Context) Evidence {
	w.mu.Lock()
	isDue := time.Since(w.run.polled) >= progressPollInterval
	w.mu.Unlock()
	if isDue {
		w.poll(ctx)
		w.checkEffects(ctx)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	r := &w.run
	if isDue && r.pid != 0 {
		r.memory.update(w.files, r.pid)
		w.sampleLocked()
	}
	e := Evidence{Ready: r.saves > 0, Well: r.saves > 0, Idle: r.polled.Sub(r.active), ShortOfMemory: r.memory.shortage(), Tail: r.tail.String()}
	if w.isOverdueLocked() {
		e.Hang = fmt.Sprintf("it has not saved, written or computed for %v and %s", r.polled.Sub(r.quiet).Round(time.Second), watchdog.SeemsToHang)
	}
	return e
}

// isOverdueLocked reports whether the time for which the supervised program has shown no activity
// exceeds the limit for a hang.
func (w *Witness) isOverdueLocked() bool {
	r, limit := &w.run, watchdog.Limit(w.longest)
	if r.effect != "" {
		limit = max(limit, watchdog.Long, watchdog.Limit(w.longestEffect))
	}
	return r.saves >= minSaves && r.polled.Sub(r.quiet) > limit
}

// sampleLocked checks whether the supervised program, while it shows no other activity, uses the
// CPU or listens on a port. It checks infrequently, because the check scans all processes.
func (w *Witness) sampleLocked() {
	const every = watchdog.Quiet / 4
	r, now := &w.run, time.Now()
	if r.saves < minSaves || now.Sub(r.active) < every || now.Sub(r.sampled) < every {
		return
	}
	used := w.computed(r.pid)
	if r.sampled.After(r.active) && float64(used-r.used) > minCPUShare*float64(now.Sub(r.sampled)) || w.listens(r.pid) {
		r.quiet = now
	}
	r.used, r.sampled = used, now
}

// Stopping must be called before the supervised program is stopped because it is stuck.
func (w *Witness) Stopping() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.recordActivityLocked()
}

// Ended returns the observations of the supervised program after it has exited on its own. code is
// the exit code as a shell reports it. The caller fills in FailedStarts.
func (w *Witness) Ended(ctx context.Context, code int, uptime time.Duration) Evidence {
	w.poll(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	exit := &Exit{Code: code, Tail: w.run.tail.String(), Uptime: uptime}
	if code == exitKilled && w.run.pid != 0 && w.run.memory.hasKilled() {
		exit.Tail += killedForMemory
	}
	return Evidence{Exit: exit, Ready: w.run.saves > 0}
}

// journal is the part of [client.Agent] that reads effects.
type journal interface {
	Effects(ctx context.Context, opts ...client.ListOption) iter.Seq2[hawser.Effect, error]
	ShowEffect(ctx context.Context, id string) (hawser.Effect, error)
}

// checkEffects checks whether the supervised program is inactive because it is running an effect.
// The agent's effect journal can be long, so checkEffects lists it only when the program would
// otherwise count as hung.
func (w *Witness) checkEffects(ctx context.Context) {
	w.mu.Lock()
	id, first, isOverdue := w.run.effect, w.run.first, w.isOverdueLocked()
	w.mu.Unlock()
	switch {
	case id != "":
		w.pollEffect(ctx, id)
	case isOverdue:
		w.findEffect(ctx, first)
	}
}

// pollEffect checks whether the effect in flight has ended, and counts its end as progress.
func (w *Witness) pollEffect(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, progressPollTimeout)
	defer cancel()
	e, err := w.journal.ShowEffect(ctx, id)
	if err == nil && e.State != hawser.EffectOpen || errors.Is(err, hawser.ErrNotFound) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.run.effect, w.run.quiet = "", time.Now()
	}
}

// findEffect searches the agent's journal for an open effect that began after the version whose
// number is first. It counts the start and the end of each effect after that version as progress.
// It ignores open effects that are older than the hang limit for effects, because a failed call
// also leaves its effect open.
func (w *Witness) findEffect(ctx context.Context, first uint64) {
	ctx, cancel := context.WithTimeout(ctx, watchdog.Quiet/2)
	defer cancel()
	var open hawser.Effect
	var progress time.Time
	for e, err := range w.journal.Effects(ctx) {
		if transient.Is(err) { // inactivity does not count while the store is unavailable
			progress = time.Now()
		}
		if err != nil || e.Head <= first || e.Inherited {
			continue
		}
		progress = later(progress, later(e.BegunAt, e.FinishedAt))
		if e.State == hawser.EffectOpen && e.BegunAt.After(open.BegunAt) {
			open = e
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	r := &w.run
	if time.Since(open.BegunAt) < max(watchdog.Long, watchdog.Limit(w.longestEffect)) {
		r.effect = open.ID
	}
	if progress.After(r.quiet) { // the time in progress is on the cluster's clock, which may be ahead of the local clock
		r.quiet = r.polled.Add(min(progress.Sub(r.polled), 0))
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
