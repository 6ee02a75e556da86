// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os/exec"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	flagTTL      = "ttl"
	flagPriority = "priority"
	flagNoWait   = "no-wait"
	flagCapacity = "capacity"
	flagInstance = "instance"
	flagGrace    = "grace"
	flagRestart  = "restart"
	flagAttempts = "attempts"

	flagIdleAfter = "idle-after"
)

// Environment variables that are set for a command that runs under a claim or lock.
const (
	envFence    = "HAWSER_FENCE"
	envAgent    = "HAWSER_AGENT"
	envLock     = "HAWSER_LOCK"
	envInstance = "HAWSER_INSTANCE"
)

// held is a claim or a lock.
type held interface {
	Fence() hawser.Fence
	Done() <-chan struct{}
	Err() error
	Release(ctx context.Context) error
}

func holdFlags() []cli.Flag {
	return []cli.Flag{
		&cli.DurationFlag{Name: flagTTL, Value: hawser.DefaultTTL, Usage: "release it this `TIME` after the last heartbeat"},
		&cli.IntFlag{Name: flagPriority, Usage: "wait with priority `N`; a higher priority is served first"},
		&cli.BoolFlag{Name: flagNoWait, Usage: "fail when somebody else holds it (exit code 4)"},
		&cli.StringFlag{Name: flagInstance, Usage: "say who holds it: `NAME`", DefaultText: "host name, process, random"},
		&cli.DurationFlag{Name: flagGrace, Value: 10 * time.Second, Usage: "after a signal, let COMMAND end within `TIME` before it is killed"},
	}
}

func holdOptions(c *cli.Context) []client.HoldOption {
	options := []client.HoldOption{client.TTL(c.Duration(flagTTL)), client.Priority(int32(c.Int(flagPriority)))}
	if c.Bool(flagNoWait) {
		options = append(options, client.NoWait())
	}
	return options
}

func (p *program) agentRun() *cli.Command {
	return &cli.Command{
		Name: "run", Usage: "run a command while this process owns an agent", ArgsUsage: "AGENT COMMAND [ARG...]",
		Description: `Waits until this process owns the agent, and runs COMMAND. When COMMAND exits,
hawser releases the agent, so that the next process in the queue takes over at once. If
the claim is lost, COMMAND gets SIGTERM, and is killed before the cluster gives the agent
to another process. Processes that COMMAND leaves behind are ended too, unless hawser runs
in a terminal. hawser returns the exit code of COMMAND.

COMMAND gets HAWSER_AGENT, HAWSER_INSTANCE and HAWSER_FENCE in its environment. "hawser
state save" for that agent uses the fence automatically. Other programs pass the fence to
the client (WithFence). COMMAND also gets the cluster's addresses and the credentials, in
HAWSER_ENDPOINTS, HAWSER_TOKEN_FILE and so on.

With --restart, hawser restarts COMMAND when it fails: at once, then after 1 s, 2 s and so
on, up to a minute. Each decision is recorded ("hawser agent events"). With on-failure,
exit code 0 means that the work is done. Processes that are waiting for the agent then
exit without running their commands. With --once, processes that start later do the same.

If --attempts restarts in a row do not help, the agent is quarantined. Until "hawser agent
unquarantine" no process runs the agent, and hawser exits with code 77. The count of
attempts resets after 10 healthy minutes. COMMAND can exit with code 65 to reject the
agent's state: hawser then rolls the agent back to the newest version that COMMAND has not
rejected. COMMAND can exit with code 77 to quarantine the agent.

Each decision names the failure: a crash, too little memory (HAWSER_SHED counts up), a
build that fails to start, an outage of another service (never a quarantine), or a hang.
COMMAND counts as hung if it has saved three times and then falls silent: it does not
save, write to standard error or compute. The silence must last 20 s, and four times as
long as any earlier silence, or 10 minutes while an effect is open. hawser then restarts
COMMAND and allows it more time. A server that listens on a TCP port may be silent for ever.

Examples:
   hawser agent run researcher-7 -- env
   hawser agent run researcher-7 --ttl 10s --instance worker-a -- date
   hawser agent run researcher-7 --restart on-failure -- env`,
		Flags: append(holdFlags(), &cli.StringFlag{
			Name: flagRestart, Value: restartNever, Usage: "run COMMAND again when it ends: `WHEN` is never, on-failure or always; when the agent is lost, wait for it again",
		}, &cli.BoolFlag{
			Name: flagOnce, Usage: "with --restart on-failure, do not run COMMAND if it has already succeeded, on any machine",
		}, &cli.IntFlag{
			Name: flagAttempts, Value: 5, Usage: "with --restart, put the agent in quarantine when `N` attempts in a row have not helped",
		}, &cli.DurationFlag{
			Name: flagIdleAfter, DefaultText: "judged by its habits",
			Usage: "with --restart, restart COMMAND if it has not saved or written to standard error for `TIME`; -1s is never",
		}),
		Action: func(c *cli.Context) error {
			if n := c.Int(flagAttempts); n < 1 {
				return usageErrorf("--%s %d: must be 1 or more", flagAttempts, n)
			}
			if c.Bool(flagOnce) && restart(c) != restartOnFailure {
				return usageErrorf("--%s: needs --%s %s", flagOnce, flagRestart, restartOnFailure)
			}
			if c.IsSet(flagIdleAfter) && restart(c) == restartNever {
				return usageErrorf("--%s: needs --%s", flagIdleAfter, flagRestart)
			}
			var f *finish
			return p.hold(c, func(ctx context.Context, conn *client.Client) (held, string, error) {
				if f == nil {
					p.tellIfWithin(envAgent, conn.Agent(c.Args().First()).ID().String())
					var err error
					if f, err = beginFinish(c, conn); err != nil {
						return nil, "", err
					}
				}
				claim, err := claimAllowed(ctx, conn, f, c.Args().First(), holdOptions(c))
				if errors.Is(err, errFinished) {
					say(p.stderr, "hawser: the command is not run: it has ended well before\n")
				}
				if err == nil {
					p.tellOfNamesake(ctx, c, conn, claim)
				}
				return claim, envAgent + "=" + conn.Agent(c.Args().First()).ID().String(), err
			})
		},
	}
}

// errFinished makes the process exit successfully because its command does not need to run.
var errFinished error = &exitError{code: codeOK}

// claimAllowed claims an agent. It releases the claim and returns an error if the agent is
// quarantined or its work is done.
func claimAllowed(ctx context.Context, conn *client.Client, f *finish, name string, options []client.HoldOption) (*client.Claim, error) {
	claim, err := conn.Agent(name).Claim(ctx, options...)
	if err != nil {
		return nil, err
	}
	isDone, err := f.isDone(ctx)
	if err == nil && isDone {
		err = errFinished
	}
	if err == nil {
		err = agent.Allowed(ctx, conn, name)
	}
	if err != nil {
		releasing, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTime)
		defer cancel()
		_ = claim.Release(releasing) // on failure, the claim expires after its TTL
		return nil, err
	}
	return claim, nil
}

func (p *program) lock() *cli.Command {
	return &cli.Command{
		Name: "lock", Usage: "run a command while this process holds a lock", ArgsUsage: "NAME COMMAND [ARG...]",
		Description: `Waits until this process holds the lock, runs COMMAND, and releases the lock
when COMMAND exits. If the lock is lost, COMMAND gets SIGTERM, and is killed before the
cluster gives the lock to another process. Processes that COMMAND leaves behind are ended
too, unless hawser runs in a terminal. hawser returns the exit code of COMMAND.

COMMAND finds HAWSER_LOCK, HAWSER_INSTANCE and HAWSER_FENCE in its environment. A lock
protects a resource from a paused process only if the resource checks the fence: see
docs/ownership.md. "hawser lock list" shows who holds locks, and who waits.

Examples:
   hawser lock nightly-report -- date
   hawser lock gpu --capacity 2 --no-wait -- env
   hawser lock list`,
		Flags: append(holdFlags(), &cli.Uint64Flag{Name: flagCapacity, Value: 1, Usage: "allow `N` holders at once; all must give the same number"}),
		Action: func(c *cli.Context) error {
			return p.hold(c, func(ctx context.Context, conn *client.Client) (held, string, error) {
				name := c.Args().First()
				p.tellIfWithin(envLock, conn.Namespace()+"/"+name)
				lock, err := conn.Lock(ctx, name, append(holdOptions(c), client.Capacity(uint32(min(c.Uint64(flagCapacity), math.MaxUint32))))...)
				return lock, envLock + "=" + conn.Namespace() + "/" + name, err
			})
		},
	}
}

// tellIfWithin warns if this process was started under the same lock or claim that it requests.
// That is not an error: a lock may allow several holders, and the outer command may exit without
// waiting for this one.
func (p *program) tellIfWithin(variable, name string) {
	if p.getenv(variable) == name {
		say(p.stderr, "hawser: the command that started this one holds %q ($%s); if it waits for this one, both can wait for ever\n", name, variable)
	}
}

// hold runs the command under the claim or lock that acquire returns. With --restart it acquires a
// lost claim again.
func (p *program) hold(c *cli.Context, acquire func(context.Context, *client.Client) (held, string, error)) error {
	if c.Duration(flagGrace) < 0 {
		return usageErrorf("--%s %s: must not be negative", flagGrace, c.Duration(flagGrace))
	}
	if when := restart(c); !slices.Contains([]string{restartNever, restartOnFailure, restartAlways}, when) {
		return usageErrorf("--%s %q: is never, on-failure or always", flagRestart, when)
	}
	program, err := exec.LookPath(c.Args().Get(1))
	if err != nil {
		return usageErrorf("COMMAND: %v", err)
	}
	conn, err := dial(c, endpoints(c), func(cfg *client.Config) { cfg.Instance = c.String(flagInstance) })
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	for {
		h, name, err := p.acquire(c, conn, acquire)
		if err != nil {
			return explain(err, endpoints(c))
		}
		lost, err := p.holdOnce(c, conn, program, h, name)
		isDone := err == nil && restart(c) == restartOnFailure
		if !lost || c.Err() != nil || restart(c) == restartNever || isDone {
			return err
		}
	}
}

// acquire calls acquire. With --restart it retries temporary errors for as long as the cluster is
// unavailable.
func (p *program) acquire(
	c *cli.Context, conn *client.Client, acquire func(context.Context, *client.Client) (held, string, error),
) (held, string, error) {
	for {
		h, name, err := acquire(c.Context, conn)
		if err == nil || restart(c) == restartNever || !passes(err) {
			return h, name, err
		}
		say(p.stderr, "hawser: %s; it is tried again\n", escapeLines(err.Error()))
		if !async.Sleep(c.Context, restartPause) {
			return nil, "", err
		}
	}
}

// passes reports whether a retry may resolve an error of a waiting process. A waiter loses its
// place in the queue if the cluster is unavailable for longer than the TTL.
func passes(err error) bool {
	code := exitCode(err)
	return code == codeUnavailable || code == codeUnknown ||
		errors.Is(err, hawser.ErrOwnershipLost) || errors.Is(err, hawser.ErrLeaseExpired) || errors.Is(err, hawser.ErrWrongGeneration)
}

// restart returns the value of --restart.
func restart(c *cli.Context) string { return cmp.Or(c.String(flagRestart), restartNever) }

// holdOnce runs the command until it is done or h is lost, and then releases h. name is the
// environment entry that identifies the claim or lock.
func (p *program) holdOnce(c *cli.Context, conn *client.Client, program string, h held, name string) (lost bool, err error) {
	proof, err := proofOf(c)
	if err != nil {
		return false, err
	}
	command := func() *exec.Cmd {
		child := exec.Command(program, c.Args().Slice()[2:]...)
		child.Stdin, child.Stdout, child.Stderr = p.stdin, p.childOut(), p.stderr
		child.Env = append(child.Environ(), name, fmt.Sprintf("%s=%d", envFence, h.Fence().Token), envInstance+"="+conn.Instance())
		for _, flag := range []string{flagEndpoints, flagCluster, flagNamespace, flagTLSCA, flagCert, flagKey} { // nested hawser commands use the same cluster and namespace
			if value := c.String(flag); value != "" {
				child.Env = append(child.Env, environmentName(c.Command, flag)+"="+value)
			}
		}
		child.Env = append(child.Env, proof.environment()...)
		return child
	}
	limit := limits{grace: c.Duration(flagGrace), lost: c.Duration(flagTTL) / 10}
	if claim, ok := h.(*client.Claim); ok && restart(c) != restartNever {
		err = p.runAgain(c, conn, claim, func(ctx context.Context, w *recovery.Witness, shed int) error {
			child := command()
			if shed > 0 {
				child.Env = append(child.Env, fmt.Sprintf("%s=%d", recovery.EnvShed, shed))
			}
			return p.witnessed(ctx, child, h, limit, w)
		})
	} else {
		err = p.supervise(c.Context, command(), h, limit)
	}
	lost = h.Err() != nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Context), releaseTime)
	defer cancel()
	if releaseErr := h.Release(ctx); releaseErr != nil && err == nil {
		say(p.stderr, "hawser: %v; the next holder must wait until the TTL expires\n", releaseErr)
	}
	return lost, err
}

// releaseTime limits the release of a claim or lock after the command has exited.
const releaseTime = 2 * time.Second

// limits limits how long a command may take to exit. Grace applies after a signal to this process,
// and Lost after the claim or lock is lost.
type limits struct{ grace, lost time.Duration }

// supervise runs a command until it exits, and then stops the processes that it left behind, so
// that none of them overlaps with the next holder or the next run. It stops the command early if
// ctx is canceled or h is lost.
func (p *program) supervise(ctx context.Context, child *exec.Cmd, h held, limit limits) error {
	ended, err := start(child)
	if err != nil {
		return err
	}
	return p.await(ctx, child, ended, h, limit)
}

// await is like [Run] for a command that has already started.
func (p *program) await(ctx context.Context, child *exec.Cmd, ended <-chan error, h held, limit limits) error {
	select {
	case err := <-ended:
		_ = stop(child, nil, limit, h.Done()) // the command's own exit status is the result
		return exitOf(err)
	case <-ctx.Done():
		if err := exitOf(stop(child, ended, limit, h.Done())); err != nil {
			return err
		}
		return &exitError{code: codeInterrupted}
	case <-h.Done():
		say(p.stderr, "hawser: %s; the command is stopped\n", escapeLines(h.Err().Error()))
		_ = stop(child, ended, limits{grace: limit.lost}, nil) // the loss is the result
		return &exitError{code: codeConflict}
	}
}

// stop polls for remaining processes after minPollInterval, and doubles the interval up to
// maxPollInterval.
const (
	lookFirst = 20 * time.Millisecond
	lookMost  = 500 * time.Millisecond
)

// stop terminates a command and its descendants, and kills them after the grace period. They are
// signaled once and share that period: a shell dies of the signal at once, while the program that
// it started may still be saving its work. ended is nil if the command has already exited.
func stop(child *exec.Cmd, ended <-chan error, limit limits, lost <-chan struct{}) (err error) {
	terminate(child)
	end := time.Now().Add(limit.grace)
	pause := lookFirst
	timer, look := time.NewTimer(limit.grace), time.NewTimer(pause)
	defer timer.Stop()
	defer look.Stop()
	for late := false; !late && (ended != nil || remains(child)); {
		select {
		case err = <-ended:
			ended = nil
		case <-lost: // lost during the grace period
			lost = nil
			timer.Reset(min(time.Until(end), limit.lost))
		case <-timer.C:
			late = true
		case <-look.C:
			pause = min(2*pause, lookMost)
			look.Reset(pause)
		}
	}
	kill(child) // also kills processes that started during the last poll
	if ended != nil {
		err = <-ended
	}
	return err
}

// exitError makes the program exit with Code without printing a message, usually because a child
// command has printed its own.
type exitError struct{ code int }

func (e *exitError) Error() string { return fmt.Sprintf("the command ended with exit code %d", e.code) }

// exitOf converts the result of Wait to an error with the command's exit code.
func exitOf(err error) error {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return &exitError{code: exitCodeOf(exit)}
	}
	return err
}
