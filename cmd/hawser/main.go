// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"io"
	"os"
)

func main() {
	for _, line := range misspelt(os.Environ()) {
		say(os.Stderr, "hawser: %s\n", line)
	}
	ctx, stop := interruptible(context.Background(), os.Exit)
	code := run(ctx, os.Args, os.Stdin, os.Stdout, os.Stderr, os.Getenv)
	stop()
	os.Exit(code)
}

// program is a command's access to its process: the standard streams and the environment variables.
type program struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	getenv         func(string) string
	// nodeVersion is the version that a server advertises to its peers.
	nodeVersion string
	// stale describes the source of a stale read. It is nil for other reads.
	stale *staleness
}

// run executes one command line and returns the exit code. args[0] is the program name. run uses
// only the given streams and environment, and the files, ports and processes that the command
// names.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, getenv func(string) string) int {
	if isTerminal(stdout) {
		safe := newSafeTerminal(stdout)
		defer safe.flush()
		stdout = safe
	}
	p := &program{stdin: stdin, stdout: stdout, stderr: stderr, getenv: getenv, nodeVersion: thisBuild().short()}
	return p.report(p.execute(ctx, args))
}

func (p *program) execute(ctx context.Context, args []string) error {
	app := p.app()
	if len(args) > 1 && args[1] == completeCommand {
		return complete(app, args[2:], p.stdout)
	}
	arranged, err := arrange(app, args, p.getenv)
	if err != nil {
		return err
	}
	return app.RunContext(ctx, arranged)
}
