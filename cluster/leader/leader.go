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

// submitTimeout bounds one command of a job.
const submitTimeout = 5 * time.Second

// Config configures a [Runner]. All fields are required.
type Config struct {
	// Await returns the term in which the node leads and serves, 0 if it does not,
	// as soon as that is another than known. It returns when ctx ends.
	Await func(ctx context.Context, known uint64) uint64
	// Submit proposes a command and waits until the own machine has applied it.
	Submit func(context.Context, fsm.Command) (fsm.Result, error)
	// View returns the newest state.
	View func() (*fsm.View, error)
	// Now returns the cluster's clock, which runs on while nobody saves.
	Now    func() time.Time
	Logger *slog.Logger
}

// Term is one term in which the node leads, with what every job needs.
type Term struct {
	Number uint64
	// Submit is as in [Config], but takes 5 s at most, and its error is also that
	// with which the machine refused the command.
	Submit func(context.Context, fsm.Command) (fsm.Result, error)
	// View and Now are as in [Config].
	View func() (*fsm.View, error)
	Now  func() time.Time
	// Logger names the job as its component.
	Logger *slog.Logger
}

// Job works in one term until ctx ends, and then returns soon.
type Job func(ctx context.Context, t Term)

// Jobs holds jobs by their names.
type Jobs map[string]Job

// Runner runs jobs while its node leads. Make one with [Start].
type Runner struct {
	cfg   Config
	jobs  Jobs
	tasks async.Group
}

// Start starts a Runner. Close ends it.
func Start(cfg Config, jobs Jobs) *Runner {
	r := &Runner{cfg: cfg, jobs: jobs}
	r.tasks.Go(func(ctx context.Context) {
		for term := cfg.Await(ctx, 0); ctx.Err() == nil; {
			term = r.lead(ctx, term)
		}
	})
	return r
}

// Close ends the jobs and joins them.
func (r *Runner) Close() { r.tasks.Close() }

// lead runs the jobs until the term is over and returns the next one. Term 0 has no jobs.
func (r *Runner) lead(ctx context.Context, term uint64) (next uint64) {
	ctx, stepDown := context.WithCancel(ctx)
	var running sync.WaitGroup
	if term != 0 {
		for name, job := range r.jobs {
			t := Term{Number: term, Submit: r.submit, View: r.cfg.View, Now: r.cfg.Now, Logger: r.cfg.Logger.With("component", name)}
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
