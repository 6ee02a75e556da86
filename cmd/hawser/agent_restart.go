// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/internal/async"
)

// Values of --restart.
const (
	restartNever     = "never"
	restartOnFailure = "on-failure"
	restartAlways    = "always"
)

const (
	// restartPause is the delay before a successful command runs again, and between two attempts to
	// claim an agent.
	restartPause = time.Second
	// readyAfter is the run time after which a command's start counts as successful.
	readyAfter = 5 * time.Second
)

// runAgain runs a command under its agent's claim, and restarts it according to --restart until the
// claim is lost. recovery.Supervise decides how to handle failures.
func (p *program) runAgain(c *cli.Context, conn *client.Client, claim *client.Claim, run func(context.Context, *recovery.Witness, int) error) error {
	ctx, cancel := context.WithCancel(c.Context)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		defer cancel()
		select {
		case <-claim.Done():
		case <-ctx.Done():
		}
	})
	s := &rerun{client: conn, claim: claim, run: run, running: c.Context, witness: recovery.NewWitness(claim.Agent())}
	s.start(ctx)
	for {
		err := recovery.Supervise(ctx, recovery.Config{
			Agent: c.Args().First(), Client: conn, Subject: s, Attempts: c.Int(flagAttempts),
			Limits: recovery.Limits{IdleAfter: c.Duration(flagIdleAfter)}, Choose: remedy,
			OnDecision: p.tellDecision, Logger: slog.New(slog.NewTextHandler(p.stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
		})
		if err != nil {
			return err
		}
		if ctx.Err() != nil || restart(c) == restartOnFailure {
			<-s.ended // returns soon: the command stops when the claim or the context ends
			if s.err == nil && c.Err() == nil && restart(c) == restartOnFailure {
				if err := (&finish{conn: conn, name: c.Args().First()}).record(c.Context); err != nil {
					say(p.stderr, "hawser: others may run the command again, because its end is not recorded: %s\n", escapeLines(err.Error()))
				}
			}
			return s.err
		}
		say(p.stderr, "hawser: the command has ended, and is run again after %v\n", restartPause)
		if async.Sleep(ctx, restartPause) {
			_ = s.Act(ctx, recovery.Restart, agent.Decision{}) // the next Observe call sees any failure
		}
	}
}

// tellDecision prints the recovery decision for a failed command.
func (p *program) tellDecision(d agent.Decision) {
	if d.Outcome != "" && d.Action != recovery.Stop.String() {
		return // "hawser agent events" shows the outcome
	}
	say(p.stderr, "hawser: %s: %s; %s, attempt %d\n", d.Failure, escape(strings.Join(d.Evidence, "; ")), d.Action, d.Attempt)
}

// remedy is recovery.For, adapted to a command that has no alternative build and keeps its claim.
func remedy(f recovery.Failure) recovery.Action {
	if f == recovery.FailedDeployment || f == recovery.Stuck {
		return recovery.Restart
	}
	return recovery.For(f)
}

// rerun is a command that can be restarted. It implements recovery.Subject, and is not safe for
// concurrent use.
type rerun struct {
	client *client.Client
	claim  *client.Claim
	// run runs the command until it exits or its context is canceled. That context is derived from
	// running.
	run     func(ctx context.Context, w *recovery.Witness, shed int) error
	running context.Context //nolint:containedctx // the command outlives the call that starts it

	refused recovery.Refused
	witness *recovery.Witness
	shed    int // number of restarts for lack of memory

	began  time.Time
	starts int // consecutive starts that failed before they were ready, including the current one
	stop   context.CancelFunc
	end    *recovery.Evidence // nil until the exit of the current run has been observed
	ended  chan struct{}      // closed when the command exits, after err and uptime are set
	err    error
	uptime time.Duration
}

// start starts the command, which must not be running.
func (r *rerun) start(ctx context.Context) { //nolint:contextcheck // the command outlives ctx
	if r.starts++; r.end == nil || r.end.Ready || r.err == nil {
		r.starts = 1
	}
	r.witness.Begin(ctx)
	running, stop := context.WithCancel(r.running)
	r.began, r.stop, r.end, r.ended = time.Now(), stop, nil, make(chan struct{})
	go func() {
		defer close(r.ended)
		defer stop()
		r.err = r.run(running, r.witness, r.shed)
		r.uptime = time.Since(r.began)
	}()
}

// Changed implements recovery.Subject.
func (r *rerun) Changed() <-chan struct{} { return r.ended }

// Observe implements recovery.Subject.
func (r *rerun) Observe(ctx context.Context) (recovery.Evidence, error) {
	select {
	case <-r.ended:
	default:
		e := r.witness.Running(ctx)
		e.Ready = e.Ready || time.Since(r.began) >= readyAfter
		e.Well = e.Ready // there is no other evidence of its health
		return e, nil
	}
	select {
	case <-r.claim.Done(): // the command was stopped because the claim was lost, which is not a failure
		<-ctx.Done() // canceled right after the claim ends
		return recovery.Evidence{}, nil
	case <-ctx.Done():
		return recovery.Evidence{}, nil
	default:
	}
	if r.end == nil {
		e := r.witness.Ended(ctx, exitCode(r.err), r.uptime)
		if _, said := errors.AsType[*exitError](r.err); r.err != nil && !said {
			e.Exit.Tail = r.err.Error()
		}
		e.Ready, e.FailedStarts = e.Ready || r.uptime >= readyAfter, r.starts
		r.end = &e
	}
	return *r.end, nil
}

// Act implements recovery.Subject.
func (r *rerun) Act(ctx context.Context, action recovery.Action, _ agent.Decision) error {
	if r.end == nil { // the command is stuck and still running
		r.witness.Stopping()
		r.stop()
		<-r.ended
	}
	if action == recovery.Stop {
		return nil
	}
	if err := r.claim.Err(); err != nil {
		return err
	}
	if err := agent.Allowed(ctx, r.client, r.claim.Agent().ID().Name); err != nil {
		r.err = err // the agent may have been quarantined in the meantime
		return err
	}
	if action == recovery.RollBack {
		if err := r.refused.RollBack(ctx, r.claim.Agent(), client.WithFence(r.claim.Fence().Token)); err != nil {
			return err
		}
	}
	if action == recovery.Shed {
		r.shed++
	}
	r.start(ctx)
	return nil
}

// stderrDrainTimeout limits how long stderr is read after the command exits, because a process that
// left the command's group may keep the pipe open indefinitely. handOffTimeout is the additional
// time that handOffPipe may take.
const lastWordsTime, passOnTime = time.Second, 3 * time.Second

// passOn passes a pipe to a reader that outlives this process and exits when the last writer closes
// the pipe. Without a reader, SIGPIPE would kill a daemon that the command started.
func (p *program) passOn(from *os.File) {
	cat := exec.Command("cat")
	cat.Stdin, cat.Stdout = from, p.stderr
	if cat.Start() == nil {
		go func() { _ = cat.Wait() }()
	}
}

// witnessed is like [Run], but also copies the command's stderr to w and reports its process ID to
// w.
func (p *program) witnessed(ctx context.Context, child *exec.Cmd, h held, limit limits, w *recovery.Witness) error {
	from, to, err := errorPipe(p.stderr)
	if err != nil {
		return err
	}
	child.Stderr = to
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		if _, err := io.Copy(io.MultiWriter(w, p.stderr), from); errors.Is(err, os.ErrDeadlineExceeded) {
			p.passOn(from)
		}
		_ = from.Close()
	}()
	defer func() {
		_ = to.Close()
		_ = from.SetReadDeadline(time.Now().Add(lastWordsTime)) // on failure, the copy continues
		select {
		case <-copied:
		case <-time.After(lastWordsTime + passOnTime):
		}
	}()
	ended, err := start(child)
	if err != nil {
		return err
	}
	w.Started(child.Process.Pid)
	return p.await(ctx, child, ended, h, limit)
}
