// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// Claim: whatever an agent is named, a suggested command gets exactly that name as its argument, also from
// an error message with other text to escape. Method: every command, through a real shell.
func TestSuggest_EveryCommandGetsItsArgument(t *testing.T) {
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("there is no POSIX shell")
	}
	app := newApp(&cmdutil.Env{Stdout: io.Discard, Stderr: io.Discard})
	commands := leaves(app.Commands)
	for _, name := range []string{"--everywhere", "-h", "--", "x$(echo y)", "`echo y`", "a'; echo y; '", `a"b\c`, "*", "~", "a b ", "#"} {
		script := `hawser() { printf '%s\t' hawser "$@"; echo; }`
		for _, leaf := range commands {
			shown := cmdutil.EscapeLines("\x1b: " + string(hawser.Suggest(leaf.HelpName, []string{name}, "--output", "json")))
			script += "\n" + strings.TrimPrefix(shown, `\x1b: `)
		}
		out, err := exec.CommandContext(t.Context(), shell, "-c", script).Output()
		lines := strings.Split(strings.TrimSuffix(string(out), "\t\n"), "\t\n")
		if err != nil || len(lines) != len(commands) {
			t.Fatalf("%q: %d lines for %d commands: %v", name, len(lines), len(commands), err)
		}
		for i, line := range lines {
			got, err := normalizeArgs(app, strings.Split(line, "\t"), func(string) string { return "" })
			if want := append(strings.Fields(commands[i].HelpName), "--output", "json", "--", name); err != nil || !slices.Equal(got, want) {
				t.Errorf("got %q, %v, want %q", got, err, want)
			}
		}
	}
}
