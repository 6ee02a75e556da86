// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// Claim: scripts that use the listed commands still work. Method: compare a line for each
// command, flag name, environment variable and JSON key.
func TestReleased_CommandLine(t *testing.T) {
	testutil.Medium(t)
	testutil.SkipUnderRace(t)
	t.Parallel()
	compat.API(t, "cli.txt", append(listCommands(newApp(&cmdutil.Env{}).Commands), listKeys(t)...))
}

// Claim: each error code, and each reason for which a node halts, keeps its exit code.
func TestReleased_ExitCodes(t *testing.T) {
	var lines []string
	for _, code := range hawser.Codes() {
		lines = append(lines, fmt.Sprintf("error %d ends with %d", code, cmdutil.ExitCode(&hawser.Error{Code: code})))
	}
	for reason := halt.Directory; !strings.HasPrefix(reason.String(), "reason "); reason++ {
		lines = append(lines, fmt.Sprintf("stop %q ends with %d", reason, cmdutil.ExitCode(&halt.Error{Reason: reason})))
	}
	compat.API(t, "exit-codes.txt", lines)
}

// listCommands lists each command under its name and its aliases, because a script may use any of them.
func listCommands(commands []*cli.Command) []string {
	var lines []string
	for _, c := range commands {
		for _, name := range c.Names() {
			lines = append(lines, listCommand(c, strings.TrimSuffix(c.HelpName, c.Name)+name)...)
		}
		lines = append(lines, listCommands(c.Subcommands)...)
	}
	return lines
}

func listCommand(c *cli.Command, fullName string) []string {
	lines := []string{"command " + fullName}
	if len(c.Subcommands) == 0 {
		lines = append(lines, listArguments(c, fullName)...)
	}
	for _, f := range c.Flags {
		kind := strings.TrimSuffix(strings.TrimPrefix(fmt.Sprintf("%T", f), "*cli."), "Flag")
		for _, name := range f.Names() {
			lines = append(lines, fmt.Sprintf("flag %s --%s %s", fullName, name, kind))
		}
		if variable := cmdutil.EnvVarName(c, f.Names()[0]); variable != "" {
			lines = append(lines, fmt.Sprintf("environment %s --%s %s", fullName, f.Names()[0], variable))
		}
	}
	return lines
}

// listArguments lists the numbers of arguments that a command accepts, up to eight.
func listArguments(c *cli.Command, fullName string) []string {
	var lines []string
	for n := range 9 {
		if checkArguments(c, make([]string, n)) == nil {
			lines = append(lines, fmt.Sprintf("arguments %s: %d", fullName, n))
		}
	}
	return lines
}
