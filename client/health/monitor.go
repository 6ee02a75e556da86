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
	// maxChecks is how many checks a monitor runs at most.
	maxChecks = 64
	// windowTurns is how many intervals of a check its window has by default.
	windowTurns = 30
	// closeGrace is how long Close waits for checks that do not heed their context.
	closeGrace = 5 * time.Second
	// progressName is that of the progress beside the checks.
	progressName = "progress"
)

// Config says what is watched.
type Config struct {
	// Checks are run, 64 at most; none is for one that watches progress alone.
	Checks []Check
	// Progress is how long there may be no [Monitor.Step], waits left out; 0 is for ever.
	Progress time.Duration
}

// withDefaults returns a check with its defaults, or what is wrong with it.
func (c Check) withDefaults() (Check, error) {
	c.Interval = cmp.Or(c.Interval, 10*time.Second)
	c.Timeout = cmp.Or(c.Timeout, 10*time.Second)
	c.Limits.Window = cmp.Or(c.Limits.Window, windowTurns*c.Interval)
	if c.Name == "" || c.Name == progressName || c.Run == nil || c.Interval < 0 || c.Timeout < 0 || c.Limits.Progress != 0 {
		return c, invalid("check %q: it needs a name other than %q, something to run, times that are not negative, and no limit for progress", c.Name, progressName)
	}
	return c, nil
}

func invalid(format string, args ...any) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: "health monitor", Msg: fmt.Sprintf(format, args...)}
}

// Monitor runs checks. It is safe for concurrent use.
type Monitor struct {
	// ended is closed when Close is called.
	ended   <-chan struct{}
	stop    context.CancelFunc
	launch  func(*watcher)
	loops   sync.WaitGroup // of the watchers
	calls   sync.WaitGroup // of checks that run
	closing sync.Once
	closed  error

	progress *Judge // nil if it has no limit

	mu       sync.Mutex // guards what the judges hold, and what follows
	watchers []*watcher // none is added after Close
	steps    uint64
}

// Start begins to run checks, each at once and then by its interval. The caller must
// call Close. Errors match hawser.ErrInvalid.
func Start(cfg Config) (*Monitor, error) {
	if cfg.Progress < 0 {
		return nil, invalid("a limit of %v for progress", cfg.Progress)
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &Monitor{ended: ctx.Done(), stop: cancel}
	m.launch = func(w *watcher) { m.loops.Go(func() { w.loop(ctx) }) }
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

// Add begins to run more checks, all of them or, with an error, none. The instance is not
// ready until each has passed. Errors match hawser.ErrInvalid, and hawser.ErrCanceled after
// Close.
func (m *Monitor) Add(checks ...Check) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isClosed() {
		return errClosed()
	}
	if n := len(m.watchers) + len(checks); n > maxChecks {
		return invalid("%d checks, %d are possible", n, maxChecks)
	}
	all := slices.Clone(m.watchers)
	for _, check := range checks {
		hurries := check.Interval == 0
		check, err := check.withDefaults()
		if err != nil {
			return err
		}
		if slices.ContainsFunc(all, func(w *watcher) bool { return w.Name == check.Name }) {
			return invalid("two checks are called %q", check.Name)
		}
		judge, err := NewJudge(check.Limits)
		if err != nil {
			return fmt.Errorf("check %q: %w", check.Name, err)
		}
		all = append(all, &watcher{Check: check, hurries: hurries, monitor: m, judge: judge, asks: make(chan chan<- struct{})})
	}
	for _, w := range all[len(m.watchers):] {
		m.launch(w)
	}
	m.watchers = all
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
	return &hawser.Error{Code: hawser.CodeCanceled, Op: "health monitor", Msg: "is closed"}
}

// CheckNow has the named checks run at once, all of them without a name, waits until they
// have, and returns how the instance does then. What they come to counts as that of any other
// run. A check that is under way is run again after that. Errors are that of ctx, one that
// matches hawser.ErrInvalid for a name that no check has, and hawser.ErrCanceled after Close.
func (m *Monitor) CheckNow(ctx context.Context, names ...string) (Report, error) {
	watchers, err := m.named(names)
	if err != nil {
		return Report{}, err
	}
	var asking sync.WaitGroup
	for _, w := range watchers {
		asking.Go(func() { w.ask(ctx) })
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

// named returns the watchers of checks, all without a name.
func (m *Monitor) named(names []string) ([]*watcher, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(names) == 0 {
		return m.watchers, nil
	}
	var found []*watcher
	for _, name := range names {
		i := slices.IndexFunc(m.watchers, func(w *watcher) bool { return w.Name == name })
		if i < 0 {
			return nil, invalid("no check is called %q", name)
		}
		found = append(found, m.watchers[i])
	}
	return found, nil
}

// Step notes that the agent has done a step.
func (m *Monitor) Step() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.steps++; m.progress != nil {
		m.progress.Step(time.Now(), m.steps)
	}
}

// Wait notes that the agent waits for something, so that no step is to be expected
// until the function that it returns is called. That may be called more than once.
// Waits may overlap.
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

// Close ends all checks and waits for them. It returns an error that names those that
// still run 5 s after their context has ended; they are left to themselves, and what
// they come to is not noted. It may be called more than once.
func (m *Monitor) Close() error {
	m.closing.Do(func() {
		m.mu.Lock() // Add does not launch meanwhile
		m.stop()
		m.mu.Unlock()
		m.loops.Wait()
		done := make(chan struct{})
		go func() { // which ends with the last call
			defer close(done)
			m.calls.Wait()
		}()
		timer := time.NewTimer(closeGrace)
		defer timer.Stop()
		select {
		case <-done:
		case <-timer.C:
			m.closed = m.left()
		}
	})
	return m.closed
}

// left says which checks still run. The watchers have ended.
func (m *Monitor) left() error {
	var names []string
	for _, w := range m.watchers {
		if w.run != nil && !w.run.over() {
			names = append(names, w.Name)
		}
	}
	if names == nil {
		return nil
	}
	return &hawser.Error{Code: hawser.CodeDeadline, Op: "close health monitor", Key: strings.Join(names, ", "), Msg: "still runs, and does not heed its context"}
}
