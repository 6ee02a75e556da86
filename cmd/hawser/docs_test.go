// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// documentedCommand matches an invocation of the program in a shell block.
var documentedCommand = regexp.MustCompile(`(?:^|[|(]\s*|\s)(?:go run \./cmd/hawser|bin/hawser|\./hawser|hawser) ([a-z].*)`)

// namesOnly matches lines in which "hawser" names a Helm release or an image, not the program.
var namesOnly = regexp.MustCompile(`^(helm |for \w+ in [^;]*; do$)`)

// Claim: every command line in the shell blocks of the documents is valid: its commands and flags
// exist, and no argument is missing.
func TestDocuments_CommandLinesParse(t *testing.T) {
	testutil.SkipUnderRace(t)
	var files []string
	for _, pattern := range []string{"*.md", "*/*.md", "*/*/*.md", "api/hawser/v1/*.md"} {
		found, err := filepath.Glob(filepath.Join("../..", pattern))
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, found...)
	}
	checked := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range cmdtest.ShellLines(string(text)) {
			match := documentedCommand.FindStringSubmatch(line)
			if match == nil || namesOnly.MatchString(line) {
				continue
			}
			checked++
			words := append([]string{"hawser"}, cmdtest.DocumentedWords(match[1])...)
			app := newApp(&cmdutil.Env{})
			normalized, err := normalizeArgs(app, words, cmdtest.NoEnv)
			if err == nil {
				err = checkDocumented(app.Commands, normalized[1:])
			}
			if err != nil {
				t.Errorf("%s: %q: %v", file, line, err)
			}
		}
	}
	if checked < 5 {
		t.Errorf("only %d command lines found in %d documents: the check checks nothing", checked, len(files))
	}
}

// checkDocumented checks the arguments of a normalized command line.
func checkDocumented(commands []*cli.Command, normalized []string) error {
	at := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.Name == normalized[0] })
	if command := commands[at]; len(command.Subcommands) == 0 {
		return checkArguments(command, normalized[slices.Index(normalized, "--")+1:])
	}
	return checkDocumented(commands[at].Subcommands, normalized[1:])
}
