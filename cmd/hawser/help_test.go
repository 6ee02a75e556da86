// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: the help of every command fits in 80 columns. "help X" and "X --help" print the same text to
// stdout, with exit code 0. The help of the program, of a group and of a leaf matches testdata.
func TestHelp_Golden(t *testing.T) {
	testutil.SkipUnderRace(t)
	t.Parallel()
	var samples strings.Builder
	for _, path := range append([][]string{{}}, commandPaths(newApp(&cmdutil.Env{}).Commands, nil)...) {
		asked := command(t, nil, append([]string{"help"}, path...)...)
		flagged := command(t, nil, append(path, "--help")...)
		if asked != flagged {
			t.Errorf("hawser help %s and hawser %s --help differ", strings.Join(path, " "), strings.Join(path, " "))
		}
		if asked.Code != cmdutil.ExitOK || asked.Stderr != "" {
			t.Errorf("help %v: code %d, stderr %q", path, asked.Code, asked.Stderr)
		}
		for line := range strings.Lines(asked.Stdout) {
			if utf8.RuneCountInString(strings.TrimSuffix(line, "\n")) > helpWidth {
				t.Errorf("help %v has a line of more than %d columns: %s", path, helpWidth, line)
			}
		}
		if name := strings.Join(path, " "); name == "" || name == "state" || name == "state save" {
			samples.WriteString("$ hawser help " + name + "\n" + asked.Stdout + "\n")
		}
	}
	golden(t, "help.txt", samples.String())
}

// commandPaths returns the words of every visible command.
func commandPaths(commands []*cli.Command, above []string) [][]string {
	var paths [][]string
	for _, c := range commands {
		if c.Hidden {
			continue
		}
		path := append(append([]string{}, above...), c.Name)
		paths = append(append(paths, path), commandPaths(c.Subcommands, path)...)
	}
	return paths
}

// Claim: every leaf has at least one example, and each example is a valid command line.
func TestHelp_ExamplesParse(t *testing.T) {
	testutil.SkipUnderRace(t)
	t.Parallel()
	for _, leaf := range leaves(newApp(&cmdutil.Env{}).Commands) {
		examples := examplesOf(leaf)
		if len(examples) == 0 {
			t.Errorf("%s has no example", leaf.HelpName)
		}
		for _, example := range examples {
			words := append([]string{"hawser"}, shellWords(example)...)
			if _, err := normalizeArgs(newApp(&cmdutil.Env{}), words, cmdtest.NoEnv); err != nil {
				t.Errorf("example %q: %v", example, err)
			}
		}
	}
}

// examplesOf returns the examples in a leaf's help: the text after "hawser" on indented lines, with
// continuations joined.
func examplesOf(leaf *cli.Command) []string {
	var examples []string
	_, text, _ := strings.Cut("\n"+strings.ReplaceAll(leaf.Description, "\\\n", ""), "\nExample")
	for line := range strings.SplitSeq(text, "\n") {
		if !strings.HasPrefix(line, "   ") {
			continue
		}
		if _, arguments, found := strings.Cut(line, "hawser "); found {
			examples = append(examples, strings.TrimSuffix(arguments, ")"))
		}
	}
	return examples
}

// shellWords splits a line at spaces outside double quotes, which is enough shell syntax for the
// examples.
func shellWords(line string) (words []string) {
	word, quoted, begun := strings.Builder{}, false, false
	for _, r := range line {
		switch {
		case r == '"':
			quoted, begun = !quoted, true
		case r == ' ' && !quoted:
			if begun {
				words = append(words, word.String())
			}
			word.Reset()
			begun = false
		default:
			word.WriteRune(r)
			begun = true
		}
	}
	if begun {
		words = append(words, word.String())
	}
	return words
}

// Claim: the program's help lists every command exactly once.
func TestHelp_GroupsListEveryCommand(t *testing.T) {
	t.Parallel()
	help := command(t, nil, "--help").Stdout
	for _, c := range newApp(&cmdutil.Env{}).Commands {
		if n := strings.Count(help, "\n   "+c.Name+" "); n != 1 {
			t.Errorf("the help lists %s %d times, want once; see helpGroups", c.Name, n)
		}
	}
}
