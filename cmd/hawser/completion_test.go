// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

func TestComplete_Table(t *testing.T) {
	for _, test := range []struct {
		words []string
		want  string // the expected completions, separated by spaces
	}{
		{[]string{"sta"}, "state"},
		{[]string{"state", ""}, "save restore versions show diff rollback pin remove verify impact"},
		{[]string{"state", "save", "--ex"}, "--expect-version"},
		{[]string{"-o", "json", "cluster", "tr"}, "transfer"},
		{[]string{"server", "--stop"}, ""}, // hidden flags are not completed
		{[]string{"state", "save", "agent", ""}, ""},
		{[]string{"state", "save", "$(reboot)", "--over"}, "--overwrite"},
	} {
		got := command(t, nil, append([]string{completeCommand}, test.words...)...)
		if strings.Join(strings.Fields(got.Stdout), " ") != test.want || got.Code != cmdutil.ExitOK {
			t.Errorf("%q: %q, code %d, want %q", test.words, got.Stdout, got.Code, test.want)
		}
	}
	if got := command(t, nil, completeCommand); !strings.Contains(got.Stdout, "state\n") {
		t.Errorf("nothing typed: %q", got.Stdout)
	}
}

// Claim: each script parses in its shell, and no script evaluates the typed words.
func TestCompletion_Scripts(t *testing.T) {
	t.Parallel()
	for _, shell := range []string{"bash", "zsh", "fish"} {
		got := command(t, nil, "completion", shell)
		if got.Code != cmdutil.ExitOK || !strings.Contains(got.Stdout, completeCommand) || strings.Contains(got.Stdout, "eval") {
			t.Errorf("%s: %+v", shell, got)
		}
		path, err := exec.LookPath(shell)
		if err != nil {
			t.Logf("%s is not here: its script was not parsed", shell)
			continue
		}
		check := exec.CommandContext(t.Context(), path, "-n")
		check.Stdin = strings.NewReader(got.Stdout)
		if out, err := check.CombinedOutput(); err != nil {
			t.Errorf("%s -n: %v\n%s", shell, err, out)
		}
	}
}
