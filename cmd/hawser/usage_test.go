// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// Claim: a usage error names the command whose help applies. A malformed value is reported with its
// flag as typed.
func TestUsage_NamesTheHelp(t *testing.T) {
	for _, c := range []struct {
		words []string
		want  string
	}{
		{nil, "run \"hawser help\" for the commands"},
		{[]string{"nonsense"}, "run \"hawser help\" for the commands"},
		{[]string{"state"}, "run \"hawser help state\" for"},
		{[]string{"state", "sav"}, "run \"hawser help state\" for"},
		{[]string{"state", "save"}, "run \"hawser help state save\" for"},
		{[]string{"agent", "list", "--nope"}, "run \"hawser help agent list\" for"},
		{[]string{"state", "save", "x", "--label", "y"}, "run \"hawser help state save\" for"},
		{[]string{"server"}, "run \"hawser help server\" for"},
		{[]string{"agent", "list", "--timeout", "5"}, "\"5\" for flag --timeout: a duration has a unit"},
		{[]string{"agent", "list", "--limit", "x"}, "\"x\" for flag --limit\n"},
	} {
		got := command(t, nil, c.words...)
		if got.code != cmdutil.ExitUsage || !strings.Contains(got.stderr, c.want) {
			t.Errorf("hawser %s: code %d, stderr %q; want %q", strings.Join(c.words, " "), got.code, got.stderr, c.want)
		}
	}
}

// Claim: --version alone runs the version command.
func TestUsage_Version(t *testing.T) {
	if flag, word := command(t, nil, "--version"), command(t, nil, "version"); flag != word || flag.code != cmdutil.ExitOK {
		t.Errorf("hawser --version: %+v; hawser version: %+v", flag, word)
	}
}
