// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/async"
)

// Values of --restart.
const (
	restartNever     = "never"
	restartOnFailure = "on-failure"
	restartAlways    = "always"
)

const (
	// restartPause is the delay before a successful command is restarted. It is also the delay
	// between two attempts to claim an agent.
	restartPause = time.Second
	// readyAfter is the run time after which a command's start counts as successful.
	readyAfter = 5 * time.Second
)

// runWithRestarts runs a command under its agent's claim, and restarts it according to --restart until the
// claim is lost. recovery.Supervise decides how to handle failures.
func runWithRestarts(env *cmdutil.Env, c *cli.Context, conn *client.Client, claim *client.Claim, run func(context.Context, *recovery.Witness, int) error) error {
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
	s := &restartable{client: conn, claim: claim, run: run, running: c.Context, witness: recovery.NewWitness(claim.Agent())}
	s.start(ctx)
	for {
		err := recovery.Supervise(ctx, recovery.Config{
			Agent: c.Args().First(), Client: conn, Subject: s, Attempts: c.Int(flagAttempts),
			Limits: recovery.Limits{IdleAfter: c.Duration(flagIdleAfter)}, Choose: chooseAction,
			OnDecision: func(d agent.Decision) { printDecision(env, d) }, Logger: slog.New(slog.NewTextHandler(env.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
		})
		if err != nil {
			return err
		}
		if ctx.Err() != nil || restartPolicy(c) == restartOnFailure {
			<-s.ended // this returns soon, because the command is stopped when the claim or the context ends
			if s.err == nil && c.Err() == nil && restartPolicy(c) == restartOnFailure {
				if err := (&completion{conn: conn, name: c.Args().First()}).record(c.Context); err != nil {
					cmdutil.Notef(env.Stderr, "hawser: failed to record that the command finished, so other processes may run it again: %s\n", cmdutil.EscapeLines(err.Error()))
				}
			}
			return s.err
		}
		cmdutil.Notef(env.Stderr, "hawser: the command exited; restarting it in %v\n", restartPause)
		if async.Sleep(ctx, restartPause) {
			_ = s.Act(ctx, recovery.Restart, agent.Decision{}) // if the restart fails, the next Observe call reports the failure
		}
	}
}

// printDecision prints the recovery decision for a failed command.
func printDecision(env *cmdutil.Env, d agent.Decision) {
	if d.Outcome != "" && d.Action != recovery.Stop.String() {
		return // do not print the outcome of an action; "hawser agent events" shows it
	}
	cmdutil.Notef(env.Stderr, "hawser: %s: %s; %s, attempt %d\n", d.Failure, cmdutil.Escape(strings.Join(d.Evidence, "; ")), d.Action, d.Attempt)
}

// chooseAction returns the recovery action for a failure. It differs from recovery.For because a
// command has no alternative build, and keeps its claim across restarts.
func chooseAction(f recovery.Failure) recovery.Action {
	if f == recovery.FailedDeployment || f == recovery.Stuck {
		return recovery.Restart
	}
	return recovery.For(f)
}

// restartable is a command that can be restarted. It implements recovery.Subject, and is not safe for
// concurrent use.
type restartable struct {
	client *client.Client
	claim  *client.Claim
	// run starts the command, and blocks until the command exits or ctx is canceled.
	run     func(ctx context.Context, w *recovery.Witness, shed int) error
	running context.Context //nolint:containedctx // the command outlives the call that starts it

	refused recovery.Refused
	witness *recovery.Witness
	shed    int // number of restarts for lack of memory

	began  time.Time
	starts int // consecutive starts, including the current one, in which the command has not yet become ready
	stop   context.CancelFunc
	end    *recovery.Evidence // nil until the exit of the current run has been observed
	ended  chan struct{}      // closed when the command exits, after err and uptime are set
	err    error
	uptime time.Duration
}

// start starts the command, which must not be running.
func (r *restartable) start(ctx context.Context) { //nolint:contextcheck // the command outlives ctx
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
func (r *restartable) Changed() <-chan struct{} { return r.ended }

// Observe implements recovery.Subject.
func (r *restartable) Observe(ctx context.Context) (recovery.Evidence, error) {
	select {
	case <-r.ended:
	default:
		e := r.witness.Running(ctx)
		e.Ready = e.Ready || time.Since(r.began) >= readyAfter
		e.Well = e.Ready // a command has no health check, so it counts as healthy once it is ready
		return e, nil
	}
	select {
	case <-r.claim.Done(): // the command was stopped because the claim was lost, which is not a failure
		<-ctx.Done() // this does not block for long, because ctx is canceled when the claim ends
		return recovery.Evidence{}, nil
	case <-ctx.Done():
		return recovery.Evidence{}, nil
	default:
	}
	if r.end == nil {
		e := r.witness.Ended(ctx, cmdutil.ExitCode(r.err), r.uptime)
		if _, isExitError := errors.AsType[*cmdutil.ExitError](r.err); r.err != nil && !isExitError {
			e.Exit.Tail = r.err.Error()
		}
		e.Ready, e.FailedStarts = e.Ready || r.uptime >= readyAfter, r.starts
		r.end = &e
	}
	return *r.end, nil
}

// Act implements recovery.Subject.
func (r *restartable) Act(ctx context.Context, action recovery.Action, _ agent.Decision) error {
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
		r.err = err // Allowed fails if the agent was quarantined since the command last started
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

const flagOnce = "once"

// actionFinished is the Decision.Action that marks an agent's command as completed successfully.
const actionFinished = "finished"

// completion tracks whether an agent's work is complete, across all processes that run the agent
// with --restart on-failure. When the command succeeds in one process, the waiting processes do not
// run their commands. The success is stored as a recovery decision of the agent.
type completion struct {
	conn *client.Client
	name string
	// baseline is the version number of the agent's recovery record when this process began to
	// wait. Only a success that is recorded in a later version counts.
	baseline uint64
}

// newCompletion returns the completion tracker for the agent. It returns nil if the command must
// run even when another process has completed the work.
func newCompletion(c *cli.Context, conn *client.Client) (*completion, error) {
	if restartPolicy(c) != restartOnFailure {
		return nil, nil //nolint:nilnil // a nil tracker means that the command always runs
	}
	f := &completion{conn: conn, name: c.Args().First()}
	if c.Bool(flagOnce) {
		return f, nil
	}
	newest, err := f.newest(c.Context)
	if err != nil {
		return nil, err
	}
	f.baseline = newest.Number
	return f, nil
}

// newest returns the newest version of the agent's recovery record, or the zero version if the
// agent has no such record.
func (f *completion) newest(ctx context.Context) (hawser.Version, error) {
	v, err := f.conn.Agent(agent.RecordName(f.name)).ShowVersion(ctx, 0)
	if errors.Is(err, hawser.ErrNotFound) {
		return hawser.Version{}, nil
	}
	return v, err
}

// isDone reports whether the command has succeeded in another process.
func (f *completion) isDone(ctx context.Context) (bool, error) {
	if f == nil {
		return false, nil
	}
	v, err := f.newest(ctx)
	return v.Number > f.baseline && v.Labels["action"] == actionFinished, err
}

// recordTimeout limits how long record retries while the cluster is unavailable.
const recordTimeout = 5 * time.Minute

// record stores in the cluster that the command succeeded. It does so even if the claim has been
// lost, because the record stops other processes from running the command again.
func (f *completion) record(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	d := agent.Decision{At: time.Now(), By: f.conn.Instance(), Action: actionFinished, Outcome: "the command has ended well"}
	for {
		_, err := agent.WriteRecord(ctx, f.conn, f.name, agent.Record{Last: d})
		if err == nil || !isRetryable(err) || !async.Sleep(ctx, restartPause) {
			return err
		}
	}
}
