// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
)

const (
	// maxChecks limits the number of checks in a monitor.
	maxChecks = 64
	// windowIntervals is the default length of a check's window, in intervals.
	windowIntervals = 30
	// closeGrace is the time that Close waits for checks that ignore their context.
	closeGrace = 5 * time.Second
	// progressName is the name under which progress is listed among the checks.
	progressName = "progress"
)

// Config configures a [Monitor].
type Config struct {
	// Checks lists up to 64 checks. It may be empty if the monitor only watches progress.
	Checks []Check
	// Progress is the longest allowed time between calls to [Monitor.Step], excluding waits. Zero
	// means no limit.
	Progress time.Duration
}

// withDefaults applies the defaults to c and validates it.
func (c Check) withDefaults() (Check, error) {
	c.Interval = cmp.Or(c.Interval, 10*time.Second)
	c.Timeout = cmp.Or(c.Timeout, 10*time.Second)
	c.Limits.Window = cmp.Or(c.Limits.Window, windowIntervals*c.Interval)
	if c.Name == "" || c.Name == progressName || c.Run == nil || c.Interval < 0 || c.Timeout < 0 || c.Limits.Progress != 0 {
		return c, invalid("check %q: a check needs a name other than %q and a Run function; its durations must not be negative, and it must not set a progress limit", c.Name, progressName)
	}
	return c, nil
}

func invalid(format string, args ...any) error {
	return hawser.Errorf(hawser.CodeInvalid, "health monitor", "", format, args...)
}

// Monitor runs checks. It is safe for concurrent use.
type Monitor struct {
	// ended is closed when Close is called.
	ended   <-chan struct{}
	stop    context.CancelFunc
	launch  func(*checkRunner)
	loops   sync.WaitGroup // the loops of the checks
	calls   sync.WaitGroup // the running calls of Check.Run
	closing sync.Once
	closed  error

	progress *Judge // nil without a progress limit

	mu      sync.Mutex     // guards the evaluators and the fields below
	runners []*checkRunner // no runner is added after Close
	steps   uint64
}

// Start returns a monitor that runs each check at once and then at its interval. The caller must
// call Close. Errors match hawser.ErrInvalid.
func Start(cfg Config) (*Monitor, error) {
	if cfg.Progress < 0 {
		return nil, invalid("Progress is %v, but must not be negative", cfg.Progress)
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &Monitor{ended: ctx.Done(), stop: cancel}
	m.launch = func(w *checkRunner) { m.loops.Go(func() { w.loop(ctx) }) }
	if cfg.Progress > 0 {
		var err error
		if m.progress, err = NewJudge(Limits{Progress: cfg.Progress}); err != nil {
			cancel()
			return nil, err
		}
		m.progress.Step(time.Now(), 0)
	}
	if err := m.Add(cfg.Checks...); err != nil {
		cancel()
		return nil, err
	}
	return m, nil
}

// Add starts more checks. If it returns an error, it adds none of them. The instance is not ready
// until each check has passed. Errors match hawser.ErrInvalid, or hawser.ErrCanceled after Close.
func (m *Monitor) Add(checks ...Check) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isClosed() {
		return errClosed()
	}
	if n := len(m.runners) + len(checks); n > maxChecks {
		return invalid("%d checks exceed the limit of %d", n, maxChecks)
	}
	all := slices.Clone(m.runners)
	for _, check := range checks {
		fastRetry := check.Interval == 0
		check, err := check.withDefaults()
		if err != nil {
			return err
		}
		if slices.ContainsFunc(all, func(w *checkRunner) bool { return w.Name == check.Name }) {
			return invalid("duplicate check name %q", check.Name)
		}
		judge, err := NewJudge(check.Limits)
		if err != nil {
			return fmt.Errorf("check %q: %w", check.Name, err)
		}
		all = append(all, &checkRunner{Check: check, fastRetry: fastRetry, monitor: m, evaluator: judge, requests: make(chan chan<- struct{})})
	}
	for _, w := range all[len(m.runners):] {
		m.launch(w)
	}
	m.runners = all
	return nil
}

func (m *Monitor) isClosed() bool {
	select {
	case <-m.ended:
		return true
	default:
		return false
	}
}

func errClosed() error {
	return &hawser.Error{Code: hawser.CodeCanceled, Op: "health monitor", Msg: "the monitor is closed"}
}

// CheckNow runs the named checks at once, or all checks if names is empty. It waits for them and
// returns the resulting report. The results count like those of any other run. A check that is
// already running runs again afterwards. If ctx ends, CheckNow returns the error of ctx. The error
// matches hawser.ErrInvalid for an unknown name, and hawser.ErrCanceled after Close.
func (m *Monitor) CheckNow(ctx context.Context, names ...string) (Report, error) {
	runners, err := m.named(names)
	if err != nil {
		return Report{}, err
	}
	var asking sync.WaitGroup
	for _, w := range runners {
		asking.Go(func() { w.requestRun(ctx) })
	}
	asking.Wait()
	switch {
	case ctx.Err() != nil:
		return Report{}, ctx.Err()
	case m.isClosed():
		return Report{}, errClosed()
	}
	return m.Report(), nil
}

// named returns the runners of the named checks, or all runners if names is empty.
func (m *Monitor) named(names []string) ([]*checkRunner, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(names) == 0 {
		return m.runners, nil
	}
	var found []*checkRunner
	for _, name := range names {
		i := slices.IndexFunc(m.runners, func(w *checkRunner) bool { return w.Name == name })
		if i < 0 {
			return nil, invalid("unknown check %q", name)
		}
		found = append(found, m.runners[i])
	}
	return found, nil
}

// Step records that the agent has completed a step.
func (m *Monitor) Step() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.steps++; m.progress != nil {
		m.progress.Step(time.Now(), m.steps)
	}
}

// Wait records that the agent is waiting, so that no step is expected until resume is called.
// resume may be called more than once. Waits may overlap.
func (m *Monitor) Wait() (resume func()) {
	if m.progress == nil {
		return func() {}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.Wait(time.Now())
	return sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.progress.Resume(time.Now())
	})
}

// Close cancels all checks and waits for them. It returns an error that names the checks that are
// still running 5 s later. Those checks are abandoned and their results are ignored. Close may be
// called more than once.
func (m *Monitor) Close() error {
	m.closing.Do(func() {
		m.mu.Lock() // keeps Add from launching a check concurrently
		m.stop()
		m.mu.Unlock()
		m.loops.Wait()
		done := make(chan struct{})
		go func() { // exits when the last call returns
			defer close(done)
			m.calls.Wait()
		}()
		timer := time.NewTimer(closeGrace)
		defer timer.Stop()
		select {
		case <-done:
		case <-timer.C:
			m.closed = m.stillRunningError()
		}
	})
	return m.closed
}

// stillRunningError returns an error that names the checks that are still running. All loops must have ended.
func (m *Monitor) stillRunningError() error {
	var names []string
	for _, w := range m.runners {
		if w.run != nil && !w.run.over() {
			names = append(names, w.Name)
		}
	}
	if names == nil {
		return nil
	}
	return &hawser.Error{Code: hawser.CodeDeadline, Op: "close health monitor", Key: strings.Join(names, ", "), Msg: "the check is still running and ignores its context"}
}
