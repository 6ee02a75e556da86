// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/mutant"
	"github.com/hawserdb/hawser/jepsen/sim/goruntime"
	"github.com/hawserdb/hawser/jepsen/sim/world"
)

// worldCommand is the argument that makes the program run one simulation (see package world). The
// next argument is the task.
const worldCommand = "world"

type task struct {
	Plan    world.Plan
	Profile bool
}

// maybeRunWorld runs one simulation and exits, if a runner started this process. Otherwise it does
// nothing.
func maybeRunWorld() {
	var t task
	if len(os.Args) == 3 && os.Args[1] == worldCommand && json.Unmarshal([]byte(os.Args[2]), &t) == nil {
		world.Main(t.Plan, t.Profile)
	}
}

// outcome is the result of a finished run.
type outcome struct {
	world.Result

	plan world.Plan
	cpu  time.Duration
	// dir contains the log and the history. It is kept if the run failed.
	dir string
}

// findings returns the checkers' verdicts that fail the run. A checker with nothing to check does
// not fail a single run, because faults may leave the clients no time to work.
func (o outcome) findings() []check.Verdict {
	return slices.DeleteFunc(slices.Clone(o.Verdicts), func(v check.Verdict) bool { return len(v.Violations) == 0 && v.Inconclusive == "" })
}

// runFunc runs a plan. An error means that the harness failed.
type runFunc func(context.Context, world.Plan) (outcome, error)

// runner runs each plan in a process of its own.
type runner struct {
	dir, program string
	// mutant is the name of the mutant to enable. The program must have been built with that
	// mutant.
	mutant string
	// keepAll is true if the files of passing runs are kept too.
	keepAll, profile bool
}

func (r *runner) open() (err error) {
	if !r.keepAll {
		r.dir, err = os.MkdirTemp("", "hawser-sim-")
		return err
	}
	if r.dir, err = filepath.Abs(r.dir); err != nil {
		return err
	}
	return os.MkdirAll(r.dir, 0o700)
}

func (r *runner) close(hasFailed bool) error {
	if r.keepAll || hasFailed {
		return os.RemoveAll(r.built())
	}
	return os.RemoveAll(r.dir)
}

// build builds the program that runs simulations. more holds additional arguments for the go
// command.
func (r *runner) build(ctx context.Context, more ...string) (err error) {
	if err = os.MkdirAll(r.built(), 0o700); err == nil {
		r.program, err = goruntime.Link(ctx, r.built(), "github.com/hawserdb/hawser/jepsen/sim", more...)
	}
	return err
}

func (r *runner) built() string { return filepath.Join(r.dir, "built") }

// crashPattern matches the message with which a Go program crashes.
var crashPattern = regexp.MustCompile(`(?m)^(panic|fatal error): .*`)

func (r *runner) run(ctx context.Context, plan world.Plan) (o outcome, err error) {
	o.plan = plan
	if o.dir, err = os.MkdirTemp(r.dir, fmt.Sprintf("seed-%d-", plan.Seed)); err != nil {
		return o, err
	}
	defer func() {
		if !r.keepAll && len(o.findings()) == 0 {
			err = errors.Join(err, os.RemoveAll(o.dir))
		}
	}()
	text, err := json.Marshal(task{plan, r.profile})
	if err != nil {
		return o, err
	}
	var result, log bytes.Buffer
	cmd := exec.CommandContext(ctx, r.program, worldCommand, string(text))
	cmd.Dir, cmd.Stdout, cmd.Stderr = o.dir, &result, &log
	cmd.Env = append(world.Environment(), mutant.Switch+"="+r.mutant)
	ended := cmd.Run()
	if err := errors.Join(ctx.Err(), os.WriteFile(filepath.Join(o.dir, "log"), log.Bytes(), 0o600)); err != nil {
		return o, err
	}
	if cmd.ProcessState != nil {
		o.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	if ended == nil {
		err = json.Unmarshal(result.Bytes(), &o.Result)
		return o, err
	}
	words := crashPattern.Find(log.Bytes())
	if o.cpu > world.MaxCPUTime(plan)-time.Second {
		words = fmt.Appendf(nil, "the run did not finish within %s of CPU time: repeat it, and send it SIGQUIT to get a stack trace", o.cpu)
	}
	if words == nil {
		return o, fmt.Errorf("seed %d: %w\n%s", plan.Seed, ended, result.Bytes())
	}
	o.Verdicts = []check.Verdict{{Name: mutant.Ended, Violations: []string{string(words)}}}
	return o, nil
}
