// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"os"
	"os/signal"
	"reflect"
	"slices"
	"syscall"

	"github.com/urfave/cli/v2"
)

// Group returns a command that consists only of subcommands.
func Group(name, usage string, commands ...*cli.Command) *cli.Command {
	return &cli.Command{
		Name: name, Usage: usage, Subcommands: commands, HideHelpCommand: true,
		UsageText: "hawser " + name + " COMMAND [flags] [arguments]",
	}
}

// Offline marks a command that contacts no node. The command still accepts all global flags, but
// its help shows only --output and the global flags whose names are passed to Offline.
func Offline(command *cli.Command, used ...string) *cli.Command {
	for _, f := range GlobalFlags() {
		if !slices.Contains(append(used, FlagOutput), f.Names()[0]) {
			hideFlag(f)
		}
		command.Flags = append(command.Flags, f)
	}
	return command
}

// SpawnsProcesses marks a command that starts processes. For such a command, SIGHUP (the terminal
// closed), a write to a closed output pipe and SIGQUIT cancel the context, as SIGTERM does. The
// command can then stop its children and remove its files. By default these events would kill
// hawser and leave its children running.
func SpawnsProcesses(command *cli.Command) *cli.Command {
	action := command.Action
	command.Action = func(c *cli.Context) error {
		ctx, stop := untilOutputCloses(c.Context)
		defer stop()
		c.Context = ctx
		return action(c)
	}
	return CancelOnSignals(command, syscall.SIGQUIT)
}

// CancelOnSignals makes the given signals cancel the command's context, as SIGTERM does. It adds SIGHUP
// unless that signal is ignored.
func CancelOnSignals(command *cli.Command, signals ...os.Signal) *cli.Command {
	action := command.Action
	command.Action = func(c *cli.Context) error {
		ending := slices.Clone(signals)
		if !signal.Ignored(syscall.SIGHUP) { // nohup starts a program with SIGHUP ignored
			ending = append(ending, syscall.SIGHUP)
		}
		ctx, stop := signal.NotifyContext(c.Context, ending...)
		defer stop()
		c.Context = ctx
		return action(c)
	}
	return command
}

// hideFlag hides a flag from the help.
func hideFlag(f cli.Flag) { reflect.ValueOf(f).Elem().FieldByName("Hidden").SetBool(true) }
