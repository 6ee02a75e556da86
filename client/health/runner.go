// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// maxProblem limits the text of a problem, in bytes.
const maxProblem = 512

// checkRunner runs one check periodically.
type checkRunner struct {
	Check

	// fastRetry is true if the interval is halved after a failed run, until the check passes or is
	// declared failing. With the default settings, another instance then takes over the agent
	// within 30 s.
	fastRetry bool
	monitor   *Monitor
	evaluator *Judge             // guarded by the monitor's mutex
	metrics   map[string]float64 // metrics of the newest run; the map is immutable, and the monitor's mutex guards the field
	// requests receives requests for a new run. The channel in each request is closed after that
	// run.
	requests chan chan<- struct{}

	// run is the latest run, or nil before the first. The run may be in flight or hung. Until the
	// loop has ended, only the loop accesses this field.
	run *run
}

// run is one call of a check.
type run struct {
	began   time.Time
	done    chan struct{}
	err     error // valid once done is closed
	metrics runMetrics
}

func (r *run) over() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// loop runs the check until ctx ends. It returns even if the check hangs.
func (w *checkRunner) loop(ctx context.Context) {
	ticker := time.NewTicker(w.Interval)
	defer ticker.Stop()
	var asked []chan<- struct{}
	for ctx.Err() == nil { // check ctx first, so that the loop stops even if the check is due to run again
		w.runOnce(ctx)
		for _, ran := range asked {
			close(ran)
		}
		asked = nil
		var sooner <-chan time.Time
		if w.isSuspect() {
			sooner = time.After(w.Interval / 2)
		}
		select {
		case <-sooner:
			ticker.Reset(w.Interval)
		case <-ticker.C:
		case ran := <-w.requests:
			asked = append(asked, ran)
		case <-ctx.Done():
			return
		}
		asked = w.drainRequests(asked)
	}
}

func (w *checkRunner) isSuspect() bool {
	w.monitor.mu.Lock()
	defer w.monitor.mu.Unlock()
	v := w.evaluator.Verdict(time.Now())
	return w.fastRetry && v.Failures > 0 && !v.Failing
}

// drainRequests appends all pending run requests to asked, so that one run serves all of them.
func (w *checkRunner) drainRequests(asked []chan<- struct{}) []chan<- struct{} {
	for {
		select {
		case ran := <-w.requests:
			asked = append(asked, ran)
		default:
			return asked
		}
	}
}

// requestRun waits for a run that starts after the call, or until ctx or the monitor ends.
func (w *checkRunner) requestRun(ctx context.Context) {
	ran := make(chan struct{})
	select {
	case w.requests <- ran:
	case <-ctx.Done():
		return
	case <-w.monitor.ended:
		return
	}
	select {
	case <-ran:
	case <-ctx.Done():
	case <-w.monitor.ended:
	}
}

// runOnce runs the check, unless it is still running, and records the result. A result that arrives
// after the timeout is ignored.
func (w *checkRunner) runOnce(ctx context.Context) {
	if w.run == nil || w.run.over() {
		w.begin(ctx)
		timer := time.NewTimer(w.Timeout)
		defer timer.Stop()
		select {
		case <-w.run.done:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		return // record no result for a run of the check that was canceled
	}
	now := time.Now()
	r := Result{At: now, Took: now.Sub(w.run.began)}
	switch {
	case r.Took >= w.Timeout || !w.run.over():
		r.Problem = fmt.Sprintf("did not return within %v", w.Timeout)
	case w.run.err != nil:
		r.Problem = truncateProblem(w.run.err.Error())
	}
	w.monitor.mu.Lock()
	defer w.monitor.mu.Unlock()
	w.evaluator.Note(r)
	w.metrics = w.run.metrics.copy()
}

// begin calls the check in a new goroutine.
func (w *checkRunner) begin(ctx context.Context) {
	r := &run{began: time.Now(), done: make(chan struct{})}
	w.run = r
	w.monitor.calls.Go(func() {
		defer close(r.done)
		ctx, cancel := context.WithTimeout(context.WithValue(ctx, runMetricsKey{}, &r.metrics), w.Timeout)
		defer cancel()
		defer func() {
			if p := recover(); p != nil { // a panicking check must not crash the process
				r.err = fmt.Errorf("panic: %v", p)
			}
		}()
		r.err = w.Run(ctx)
	})
}

// truncateProblem truncates an error message to maxProblem bytes. It substitutes a text for an empty
// message, because an empty problem means success.
func truncateProblem(text string) string {
	if text == "" {
		return "failed"
	}
	if len(text) > maxProblem {
		text = text[:maxProblem]
	}
	return strings.ToValidUTF8(text, "")
}
