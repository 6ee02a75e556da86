// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/foldercmd"
	"github.com/hawserdb/hawser/internal/app/folder"
)

func main() {
	setBufferPool()
	for _, line := range envWarnings(os.Environ()) {
		cmdutil.Notef(os.Stderr, "hawser: %s\n", line)
	}
	ctx, stop := interruptible(context.Background(), os.Exit)
	code := run(ctx, os.Args, os.Stdin, os.Stdout, os.Stderr, os.Getenv)
	stop()
	os.Exit(code)
}

// setBufferPool adds sizes between 32 KiB and 1 MiB to gRPC's buffer pool. The pool clears a whole buffer
// before each use, so a message of 33 KiB would otherwise clear 1 MiB. The pool is global, and must be set
// before any use of gRPC.
func setBufferPool() {
	experimental.SetDefaultBufferPool(mem.NewTieredBufferPool(256, 4<<10, 16<<10, 32<<10, 64<<10, 128<<10, 256<<10, 512<<10, 1<<20))
}

// run executes one command line and returns the exit code. args[0] is the program name. run uses
// only the given streams and environment, and the files, ports and processes that the command
// names.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, getenv func(string) string) int {
	if cmdutil.IsTerminal(stdout) {
		safe := cmdutil.NewSafeTerminal(stdout)
		defer safe.Flush()
		stdout = safe
	}
	env := &cmdutil.Env{Stdin: stdin, Stdout: stdout, Stderr: stderr, Getenv: getenv, NodeVersion: currentBuild().short()}
	return env.ReportError(dispatch(ctx, env, args))
}

func dispatch(ctx context.Context, env *cmdutil.Env, args []string) error {
	if len(args) > 1 && args[1] == folder.Command {
		return foldercmd.Run(ctx, env, args[2:])
	}
	app := newApp(env) //nolint:contextcheck // the actions receive ctx through cli.Context
	if len(args) > 1 && args[1] == completeCommand {
		return complete(app, args[2:], env.Stdout)
	}
	normalized, err := normalizeArgs(app, args, env.Getenv)
	if err != nil {
		return err
	}
	return app.RunContext(ctx, normalized)
}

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
			exit(cmdutil.ExitInterrupted)
		case <-stopped:
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(stopped)
		cancel()
	}
}
