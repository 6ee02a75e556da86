// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package subprocess

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/proc/procgroup"
)

// Timeouts limits how long a command may take to exit. Grace applies after this process has
// received a signal. Lost applies after the claim or lock is lost.
type Timeouts struct{ Grace, Lost time.Duration }

// Run runs a command until it exits. Run then stops the processes that the command left behind, so
// that none of them is still running when the next holder or the next run starts. Run stops the
// command early if ctx is canceled or h is lost.
func Run(ctx context.Context, env *cmdutil.Env, child *exec.Cmd, h cmdutil.Hold, limit Timeouts) error {
	ended, err := start(child)
	if err != nil {
		return err
	}
	return wait(ctx, env, child, ended, h, limit)
}

// wait is like [Run] for a command that has already started.
func wait(ctx context.Context, env *cmdutil.Env, child *exec.Cmd, ended <-chan error, h cmdutil.Hold, limit Timeouts) error {
	select {
	case err := <-ended:
		_ = stop(child, nil, limit, h.Done()) // the command has exited, so only its leftover processes are stopped
		return toExitError(err)
	case <-ctx.Done():
		if err := toExitError(stop(child, ended, limit, h.Done())); err != nil {
			return err
		}
		return &cmdutil.ExitError{Code: cmdutil.ExitInterrupted}
	case <-h.Done():
		cmdutil.Notef(env.Stderr, "hawser: %s; stopping the command\n", cmdutil.EscapeLines(h.Err().Error()))
		_ = stop(child, ended, Timeouts{Grace: limit.Lost}, nil) // the exit status is irrelevant, because the lost claim or lock is reported instead
		return &cmdutil.ExitError{Code: cmdutil.ExitConflict}
	}
}

// While the function stop waits for a command's remaining processes to exit, it first polls after
// minPollInterval, and doubles the interval up to maxPollInterval.
const (
	minPollInterval = 20 * time.Millisecond
	maxPollInterval = 500 * time.Millisecond
)

// stop terminates a command and its descendants, and kills them after the grace period. It signals
// all of them once, and waits for all of them during the same grace period. Waiting only for the
// command is not enough, because a shell exits at once while the program that it started may still
// be saving its work. ended is nil if the command has already exited.
func stop(child *exec.Cmd, ended <-chan error, limit Timeouts, lost <-chan struct{}) (err error) {
	target := procgroup.Of(child)
	target.Terminate()
	end := time.Now().Add(limit.Grace)
	pause := minPollInterval
	timer, poll := time.NewTimer(limit.Grace), time.NewTimer(pause)
	defer timer.Stop()
	defer poll.Stop()
	for late := false; !late && (ended != nil || target.GroupAlive()); {
		select {
		case err = <-ended:
			ended = nil
		case <-lost: // the claim or lock was lost during the grace period
			lost = nil
			timer.Reset(min(time.Until(end), limit.Lost))
		case <-timer.C:
			late = true
		case <-poll.C:
			pause = min(2*pause, maxPollInterval)
			poll.Reset(pause)
		}
	}
	target.Kill() // also kills processes that started during the last poll
	if ended != nil {
		err = <-ended
	}
	return err
}

// toExitError converts the result of Wait to an error with the command's exit code.
func toExitError(err error) error {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return &cmdutil.ExitError{Code: exitCodeOf(exit)}
	}
	return err
}

// exitCodeOf returns the exit code as a shell reports it: 128+n for signal n.
func exitCodeOf(exit *exec.ExitError) int {
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return exit.ExitCode()
}

// groupAttr returns attributes that start a command in its own process group, so that one signal
// reaches all its descendants. If there is a controlling terminal, the command stays in hawser's
// group. Only the foreground group can read from the terminal and receive Ctrl-C and Ctrl-Z, and
// that group may also contain a pager.
func groupAttr() *syscall.SysProcAttr {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return procgroup.Attr()
	}
	_ = terminal.Close()
	return &syscall.SysProcAttr{}
}
