// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"
)

const (
	// reportInterval is the interval at which a Watchdog logs a phase that has not ended.
	reportInterval = 15 * time.Second
	// watchdogMargin is the time that a phase has after its timeout to return its own error.
	watchdogMargin = time.Minute
)

// Watchdog bounds the waits that no context can end, such as those for a killed process, an unmount or
// a client's goroutine. A named phase lasts until the next one begins, or the cluster is closed. If a
// phase overruns, the Watchdog ends the program with the phase's name and the stacks of all goroutines.
// It is safe for concurrent use.
type Watchdog struct {
	log   *slog.Logger
	abort func(reason string)

	mu      sync.Mutex
	what    string
	detail  string
	began   time.Time
	timeout time.Duration
	timer   *time.Timer // nil while no phase is active
}

func newWatchdog(log *slog.Logger, dir string) *Watchdog {
	return &Watchdog{log: log, abort: func(reason string) {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("jepsen: %s; see %s", reason, dir))
	}}
}

// Expect ends the current phase and begins the next. what completes the words "waiting for".
func (w *Watchdog) Expect(what string, timeout time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.what, w.detail = what, ""
	w.began, w.timeout = time.Now(), timeout
	if w.timer == nil {
		w.timer = time.AfterFunc(reportInterval, w.check)
	} else {
		w.timer.Reset(reportInterval)
	}
}

// note records why the current phase has not ended yet.
func (w *Watchdog) note(reason error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.detail = ": " + reason.Error()
}

// Wrap adds the current phase to err. It returns nil if err is nil.
func (w *Watchdog) Wrap(err error) error {
	if err == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return fmt.Errorf("after waiting %s for %s: %w", time.Since(w.began).Round(time.Second), w.what, err)
}

func (w *Watchdog) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		return
	}
	waited := time.Since(w.began).Round(time.Second)
	if waited >= w.timeout+watchdogMargin {
		w.abort(fmt.Sprintf("gave up after waiting %s for %s%s", waited, w.what, w.detail))
		return
	}
	w.log.Info("waiting", "for", w.what+w.detail, "elapsed", waited, "timeout", w.timeout)
	w.timer.Reset(reportInterval)
}

// stop ends the last phase.
func (w *Watchdog) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
}
