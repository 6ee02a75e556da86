// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/urfave/cli/v2"
)

// codeInterrupted is the exit code after an interrupt. Shells report the same code for a program
// that SIGINT killed.
const codeInterrupted = 130

// interruptible returns a context that is canceled by the first SIGINT or SIGTERM. A second signal
// calls exit. The returned function cancels the context and stops the signal handling.
func interruptible(ctx context.Context, exit func(int)) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	stopped := make(chan struct{})
	go func() {
		select {
		case <-signals:
			cancel()
		case <-stopped:
			return
		}
		select {
		case <-signals:
			exit(codeInterrupted)
		case <-stopped:
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(stopped)
		cancel()
	}
}

// parent marks a command that starts processes. SIGHUP (its terminal closed), SIGPIPE (its output
// pipe closed) and SIGQUIT then cancel its context as SIGTERM does, so that it stops its children
// and removes its files. By default these signals would kill only the parent.
func parent(command *cli.Command) *cli.Command {
	return endedBy(command, syscall.SIGQUIT, syscall.SIGPIPE)
}

// endedBy makes the given signals cancel the command's context, as SIGTERM does. It adds SIGHUP
// unless that signal is ignored.
func endedBy(command *cli.Command, signals ...os.Signal) *cli.Command {
	action := command.Action
	command.Action = func(c *cli.Context) error {
		ending := slices.Clone(signals)
		if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
			ending = append(ending, syscall.SIGHUP)
		}
		ctx, stop := signal.NotifyContext(c.Context, ending...)
		defer stop()
		c.Context = ctx
		return action(c)
	}
	return command
}
