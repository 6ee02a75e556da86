// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package leader

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/async"
)

// submitTimeout is the timeout for each command that a job submits.
const submitTimeout = 5 * time.Second

// Config configures a [Runner]. All fields are required, except for NextJump.
type Config struct {
	// Await blocks until the term in which the node is the serving leader differs from known, and
	// returns that term. Term 0 means that the node is not the serving leader. Await also returns
	// when ctx is done.
	Await func(ctx context.Context, known uint64) uint64
	// Submit proposes a command and waits until the local state machine has applied it.
	Submit func(context.Context, fsm.Command) (fsm.Result, error)
	// View returns a view of the latest state.
	View func() (*fsm.View, error)
	// Now returns the cluster's time, which advances even without writes.
	Now func() time.Time
	// NextJump returns a channel that is closed when a test clock next moves the cluster's time
	// forward. It returns nil if the node has no test clock.
	NextJump func() <-chan struct{}
	Logger   *slog.Logger
}

// Term is one term in which the node leads. It provides the functions that jobs need.
type Term struct {
	Number uint64
	// Submit is like Config.Submit, but times out after 5 s, and also returns an error if the state
	// machine rejects the command.
	Submit func(context.Context, fsm.Command) (fsm.Result, error)
	// View and Now are as in [Config].
	View func() (*fsm.View, error)
	Now  func() time.Time
	// Logger logs with the job's name as its component.
	Logger *slog.Logger

	nextJump func() <-chan struct{}
}

// NextJump is like Config.NextJump. A job calls it before it reads the time, so that it misses no
// jump.
func (t Term) NextJump() <-chan struct{} {
	if t.nextJump == nil {
		return nil
	}
	return t.nextJump()
}

// Every calls f at intervals of d, and also after each jump of a test clock, until ctx is done. It
// passes true if the clock has jumped since the previous call began.
func (t Term) Every(ctx context.Context, d time.Duration, f func(hasJumped bool)) {
	ticker := time.NewTicker(d)
	defer ticker.Stop()
	for jump := t.NextJump(); ; {
		hasJumped := false
		select {
		case <-ctx.Done():
		case <-ticker.C:
		case <-jump:
			hasJumped, jump = true, t.NextJump()
		}
		if ctx.Err() != nil {
			return
		}
		f(hasJumped)
	}
}

// Job runs during one term. It must return promptly once ctx is done.
type Job func(ctx context.Context, t Term)

// Jobs maps names to jobs.
type Jobs map[string]Job

// Runner runs jobs while its node leads. Create one with [Start].
type Runner struct {
	cfg   Config
	jobs  Jobs
	tasks async.Group
}

// Start starts a Runner. Call Close to stop it.
func Start(cfg Config, jobs Jobs) *Runner {
	r := &Runner{cfg: cfg, jobs: jobs}
	r.tasks.Go(func(ctx context.Context) {
		for term := cfg.Await(ctx, 0); ctx.Err() == nil; {
			term = r.lead(ctx, term)
		}
	})
	return r
}

// Close stops the jobs and waits for them to return.
func (r *Runner) Close() { r.tasks.Close() }

// lead runs the jobs until the term ends, and returns the next term. It runs no jobs for term 0.
func (r *Runner) lead(ctx context.Context, term uint64) (next uint64) {
	ctx, stepDown := context.WithCancel(ctx)
	var running sync.WaitGroup
	if term != 0 {
		for name, job := range r.jobs {
			t := Term{Number: term, Submit: r.submit, View: r.cfg.View, Now: r.cfg.Now, Logger: r.cfg.Logger.With("component", name), nextJump: r.cfg.NextJump}
			running.Go(func() { job(ctx, t) })
		}
	}
	next = r.cfg.Await(ctx, term)
	stepDown()
	running.Wait()
	return next
}

func (r *Runner) submit(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	res, err := r.cfg.Submit(ctx, c)
	if err == nil {
		err = res.Err
	}
	return res, err
}
