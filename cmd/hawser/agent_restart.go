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

// When a command is run again.
const (
	restartNever     = "never"
	restartOnFailure = "on-failure"
	restartAlways    = "always"
)

const (
	// restartPause is between two runs of a command that has ended well, and between two
	// attempts to own an agent again.
	restartPause = time.Second
	// readyAfter is how long a command must have run to count as one that came up.
	readyAfter = 5 * time.Second
)

// runAgain runs a command under the claim of its agent, and again when it ends as asked
// for, until the claim is lost. What is done about failures recovery.Supervise decides.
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
			<-s.ended // soon: run heeds the end of both
			if s.err == nil && c.Err() == nil && restart(c) == restartOnFailure {
				if err := (&finish{conn: conn, name: c.Args().First()}).record(c.Context); err != nil {
					say(p.stderr, "hawser: others may run the command again, because its end is not recorded: %s\n", escapeLines(err.Error()))
				}
			}
			return s.err
		}
		say(p.stderr, "hawser: the command has ended, and is run again after %v\n", restartPause)
		if async.Sleep(ctx, restartPause) {
			_ = s.Act(ctx, recovery.Restart, agent.Decision{}) // what hinders it is observed next
		}
	}
}

// tellDecision says what is done about a command that has failed.
func (p *program) tellDecision(d agent.Decision) {
	if d.Outcome != "" && d.Action != recovery.Stop.String() {
		return // what came of it is in "hawser agent events"
	}
	say(p.stderr, "hawser: %s: %s; %s, attempt %d\n", d.Failure, escape(strings.Join(d.Evidence, "; ")), d.Action, d.Attempt)
}

// remedy is recovery.For of a command, which has no other build and keeps its claim.
func remedy(f recovery.Failure) recovery.Action {
	if f == recovery.FailedDeployment || f == recovery.Stuck {
		return recovery.Restart
	}
	return recovery.For(f)
}

// rerun is a command that is run again and again: a recovery.Subject. It belongs to one
// goroutine.
type rerun struct {
	client *client.Client
	claim  *client.Claim
	// run runs the command until it ends, or its context does. That is made of running.
	run     func(ctx context.Context, w *recovery.Witness, shed int) error
	running context.Context //nolint:containedctx // the command outlives the call that starts it

	refused recovery.Refused
	witness *recovery.Witness
	shed    int // how often the command has lacked memory

	began  time.Time
	starts int // in a row that have ended before they were ready, and the present one
	stop   context.CancelFunc
	end    *recovery.Evidence // nil until the end of the present run was observed
	ended  chan struct{}      // closed when the command has; what follows is set by then
	err    error
	uptime time.Duration
}

// start starts the command, which is not running.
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
		e.Well = e.Ready // nothing more is known of it
		return e, nil
	}
	select {
	case <-r.claim.Done(): // it was ended for that, which is no failure
		<-ctx.Done() // soon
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
	if r.end == nil { // it is stuck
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
		r.err = err // a person may have had enough of it meanwhile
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

// lastWordsTime is how long the standard error of a command that has ended may take to arrive.
// A process that has left the command's group may keep the pipe open for ever.
// After that, the start of its reader may take passOnTime.
const lastWordsTime, passOnTime = time.Second, 3 * time.Second

// passOn leaves a pipe to a reader that outlives this process, and ends with the last writer.
// Without a reader, SIGPIPE would kill a daemon that the command has started.
func (p *program) passOn(from *os.File) {
	cat := exec.Command("cat")
	cat.Stdin, cat.Stdout = from, p.stderr
	if cat.Start() == nil {
		go func() { _ = cat.Wait() }()
	}
}

// witnessed is supervise with a witness, which hears the command's standard error.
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
		_ = from.SetReadDeadline(time.Now().Add(lastWordsTime)) // else the copy goes on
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
