// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// spy returns an app whose commands do not run. Instead, each writes its name, its arguments and
// the flags that were set to seen.
func spy(seen *string) *cli.App {
	app := newApp(&cmdutil.Env{Getenv: cmdtest.NoEnv})
	for _, leaf := range leaves(app.Commands) {
		leaf.Action = func(c *cli.Context) error {
			var b strings.Builder
			fmt.Fprintf(&b, "%s %q", leaf.HelpName, c.Args().Slice())
			for _, f := range leaf.Flags {
				name := f.Names()[0]
				if _, list := f.(*cli.StringSliceFlag); list && c.IsSet(name) {
					fmt.Fprintf(&b, " %s=%q", name, c.StringSlice(name))
				} else if c.IsSet(name) {
					fmt.Fprintf(&b, " %s=%v", name, c.Value(name))
				}
			}
			*seen = b.String()
			return nil
		}
	}
	return app
}

// runSpy normalizes and runs one command line, and returns the text that the spy action recorded.
func runSpy(words []string, env func(string) string) (string, error) {
	var seen string
	app := spy(&seen)
	normalized, err := normalizeArgs(app, append([]string{"hawser"}, words...), env)
	if err != nil {
		return "", err
	}
	return seen, appRun(app, normalized, &seen)
}

func appRun(app *cli.App, normalized []string, seen *string) error {
	err := app.Run(normalized)
	if err == nil && *seen == "" {
		return fmt.Errorf("nothing ran for %q", normalized)
	}
	return err
}

// value returns a valid command-line value for a flag.
func value(f cli.Flag) string {
	switch f.(type) {
	case *cli.DurationFlag:
		return "3s"
	case *cli.IntFlag, *cli.Int64Flag, *cli.Uint64Flag, *cli.Uint64SliceFlag, *cli.IntSliceFlag, *cli.Int64SliceFlag:
		return "7"
	case *cli.StringSliceFlag:
		return "k=v,w" // the parser must not split this value at the comma
	}
	switch f.Names()[0] {
	case cmdutil.FlagOutput:
		return "json"
	case "sort":
		return "size"
	}
	return "text"
}

// Claim: a flag has the same effect before, after and between the arguments, in the forms --a=b and
// --a b, and under each alias. Global flags also work before the command. Method: compare the
// parsed results for every flag of every command.
func TestNormalizeArgs_FlagsInAnyPosition(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, leaf := range leaves(newApp(&cmdutil.Env{}).Commands) {
		path := strings.Fields(leaf.HelpName)[1:]
		arguments := slices.Repeat([]string{"arg"}, len(strings.Fields(leaf.ArgsUsage)))
		for _, f := range leaf.Flags {
			if f.Names()[0] == "help" {
				continue
			}
			want := ""
			for _, words := range placements(path, arguments, f) {
				got, err := runSpy(words, cmdtest.NoEnv)
				if err != nil {
					t.Errorf("hawser %s: %v", strings.Join(words, " "), err)
					continue
				}
				if want == "" {
					want = got
				}
				if got != want || !strings.Contains(got, " "+f.Names()[0]+"=") {
					t.Errorf("hawser %s\n  saw %s\n want %s", strings.Join(words, " "), got, want)
				}
			}
		}
	}
}

// placements returns equivalent command lines that differ in the position and spelling of the flag
// f.
func placements(path, arguments []string, f cli.Flag) [][]string {
	var lines [][]string
	add := func(parts ...[]string) { lines = append(lines, slices.Concat(parts...)) }
	for _, name := range f.Names() {
		dashed := "--" + name
		if len(name) == 1 {
			dashed = "-" + name
		}
		forms := [][]string{{dashed, value(f)}, {dashed + "=" + value(f)}}
		if cmdutil.IsBoolFlag(f) {
			forms = [][]string{{dashed}, {dashed + "=true"}}
		}
		for _, form := range forms {
			for i := range len(arguments) + 1 {
				add(path, arguments[:i], form, arguments[i:])
			}
			add(path, form, []string{"--"}, arguments)
			if isGlobal(f) {
				add(form, path, arguments)
				add(path[:1], form, path[1:], arguments)
			}
		}
	}
	return lines
}

func isGlobal(f cli.Flag) bool {
	return slices.ContainsFunc(cmdutil.GlobalFlags(), func(g cli.Flag) bool { return g.Names()[0] == f.Names()[0] })
}

// Claim: every command reports an unknown flag, an extra argument, a missing argument and a missing
// flag value as a usage error that names the mistake.
func TestNormalizeArgs_UsageErrors(t *testing.T) {
	testutil.SkipUnderRace(t)
	t.Parallel()
	for _, leaf := range leaves(newApp(&cmdutil.Env{}).Commands) {
		path := strings.Fields(leaf.HelpName)[1:]
		names := strings.Fields(leaf.ArgsUsage)
		arguments := slices.Repeat([]string{"arg"}, len(names))
		check := func(wantText string, words ...string) {
			t.Helper()
			got := command(t, nil, words...)
			if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, wantText) || !strings.HasPrefix(got.Stderr, "hawser: ") || got.Stdout != "" {
				t.Errorf("hawser %s: code %d, stdout %q, stderr %q; want %q", strings.Join(words, " "), got.Code, got.Stdout, got.Stderr, wantText)
			}
		}
		check("--no-such-flag", slices.Concat(path, arguments, []string{"--no-such-flag"})...)
		if !strings.HasSuffix(leaf.ArgsUsage, "...]") { // skip commands that accept any number of arguments
			check("\"surplus\"", slices.Concat(path, arguments, []string{"surplus"})...)
		}
		check("--endpoints", slices.Concat(path, arguments, []string{"--endpoints"})...)
		check("never", slices.Concat(path, arguments, []string{"--timeout", "never"})...)
		check("xml", slices.Concat(path, arguments, []string{"-o", "xml"})...)
		if len(names) > 0 && !strings.HasPrefix(names[0], "[") {
			check(names[0], path...)
		}
	}
}

func TestNormalizeArgs_Table(t *testing.T) {
	env := func(name string) string {
		return map[string]string{
			"HAWSER_NAMESPACE": "crew", "HAWSER_TIMEOUT": "5s", "HAWSER_OUTPUT": "", "HAWSER_EXPECT_VERSION": "9",
			cmdutil.EnvAgent: "crew/a/b", cmdutil.EnvFence: "7",
		}[name]
	}
	for _, test := range []struct {
		line string
		want string // the text that spy records, or the text of the error
	}{
		{"state show help", "hawser state show [\"help\"] namespace=crew timeout=5s"},
		{"state show h", "hawser state show [\"h\"] namespace=crew timeout=5s"},
		{"state show file -- ", "hawser state show [\"file\"] namespace=crew timeout=5s"},
		{"state show -- --version", "hawser state show [\"--version\"] namespace=crew timeout=5s"},
		{"state save -f - a", "hawser state save [\"a\"] file=- namespace=crew timeout=5s"},
		{"state save a --schema --overwrite", "hawser state save [\"a\"] schema=--overwrite namespace=crew timeout=5s"},
		{"state save a --label x=1,2 --label y=3", "hawser state save [\"a\"] label=[\"x=1,2\" \"y=3\"] namespace=crew timeout=5s"},
		{"--namespace own state show a", "hawser state show [\"a\"] namespace=own timeout=5s"},
		{"state show a --namespace=", "hawser state show [\"a\"] namespace= timeout=5s"},
		{"state show crew/a/b", "hawser state show [\"a/b\"] namespace=crew timeout=5s"},
		{"state show crew/a/b@3", "hawser state show [\"a/b@3\"] namespace=crew timeout=5s"},
		{"state show crew/a", "hawser state show [\"crew/a\"] namespace=crew timeout=5s"},
		{"--namespace own state show crew/a/b", "hawser state show [\"crew/a/b\"] namespace=own timeout=5s"},
		{"cluster transfer", "hawser cluster transfer [] namespace=crew timeout=5s"},
		{"", "missing command"},
		{"state", "state: missing command; available commands: save, restore, versions, show"},
		{"stat", "unknown command \"stat\""},
		{"state sav", "unknown command \"state sav\""},
		{"--overwrite state save a", "unknown flag --overwrite before the command"},
		{"-- state save a", "\"--\" must come after the command name"},
		{"state save a --expect-versio 3", "did you mean --expect-version?"},
	} {
		got, err := runSpy(strings.Fields(test.line), env)
		if err != nil {
			got = err.Error()
		}
		if err != nil && !strings.Contains(got, test.want) || err == nil && got != test.want {
			t.Errorf("hawser %s\n  got %s\n want %s", test.line, got, test.want)
		}
	}
}

// Claim: if one of hawser's own flags follows the child command, the flag still applies to hawser.
// A warning on stderr suggests a command line that passes the flag to the child. A -h after the
// child command goes to the child.
func TestNormalizeArgs_FlagsAfterChildCommand(t *testing.T) {
	const shown = "use: hawser "
	for _, test := range []struct{ line, says, arguments string }{
		{"lock job backup --timeout 5s -v=1", "unknown flag -v=1", ""},
		{"lock --ttl 9s job backup all --timeout 5s -o json", "--timeout 5s -o json: interpreted as flags of hawser, not of backup", "job backup all"},
		{"agent run a backup --timeout=5s", "--timeout=5s: interpreted", "a backup"},
		{"lock job backup -h --help", "", "job backup -h --help"},
		{"lock job --timeout 5s backup", "", "job backup"},
		{"lock job -- backup --timeout 5s", "", "job backup --timeout 5s"},
		{"state show a --timeout 5s", "", "a"},
	} {
		var stderr strings.Builder
		parse := func(line string) (string, error) {
			stderr.Reset()
			app := newApp(&cmdutil.Env{Stderr: &stderr})
			normalized, err := normalizeArgs(app, strings.Fields("hawser "+line), cmdtest.NoEnv)
			return strings.Join(normalized[slices.Index(normalized, "--")+1:], " "), err
		}
		got, err := parse(test.line)
		output := stderr.String()
		if err != nil {
			output = err.Error()
		}
		if got != test.arguments || !strings.Contains(output, test.says) || (output == "") != (test.says == "") {
			t.Errorf("hawser %s\n  arguments %q, says %q", test.line, got, output)
		}
		if _, better, isShown := strings.Cut(strings.TrimSpace(output), shown); isShown {
			_, command, _ := strings.Cut(better, " -- ")
			if got, err := parse(better); err != nil || stderr.Len() > 0 || !strings.HasSuffix(got, command) || !strings.HasSuffix(test.line, command) {
				t.Errorf("hawser %s\n  arguments %q, says %q, %v", better, got, &stderr, err)
			}
		} else if test.says != "" {
			t.Errorf("hawser %s: no better line in %q", test.line, output)
		}
	}
}

// Claim: no input makes the parser panic. An accepted line is normalized to the command path, the
// flags and "--", and cli selects the same command from it.
func FuzzArrange(f *testing.F) {
	for _, seed := range []string{
		"state save a --label k=v -f x", "help state save", "-o json version", "state -- save", "cluster remove --force n1", "--=", "- -", "-- --", "state save -f",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, line string) {
		words := strings.Split(line, " ")
		app := newApp(&cmdutil.Env{Getenv: cmdtest.NoEnv})
		normalized, err := normalizeArgs(app, append([]string{"hawser"}, words...), cmdtest.NoEnv)
		if err != nil {
			if cmdutil.ExitCode(err) != cmdutil.ExitUsage {
				t.Errorf("not a usage error: %v", err)
			}
			return
		}
		if len(normalized) < 2 || normalized[0] != "hawser" || !slices.Contains(normalized, "--") && !slices.Contains(normalized, "--help") {
			t.Errorf("arranged %q", normalized)
		}
	})
}

// Claim: a usage error names the command whose help applies. A malformed value is reported with its
// flag as typed.
func TestUsage_NamesTheHelp(t *testing.T) {
	for _, c := range []struct {
		words []string
		want  string
	}{
		{nil, "run \"hawser help\" to list the commands"},
		{[]string{"nonsense"}, "run \"hawser help\" to list the commands"},
		{[]string{"state"}, "run \"hawser help state\" for"},
		{[]string{"state", "sav"}, "run \"hawser help state\" for"},
		{[]string{"state", "save"}, "run \"hawser help state save\" for"},
		{[]string{"agent", "list", "--nope"}, "run \"hawser help agent list\" for"},
		{[]string{"state", "save", "x", "--label", "y"}, "run \"hawser help state save\" for"},
		{[]string{"server"}, "run \"hawser help server\" for"},
		{[]string{"agent", "list", "--timeout", "5"}, "\"5\" for flag --timeout: a duration needs a unit"},
		{[]string{"agent", "list", "--limit", "x"}, "\"x\" for flag --limit\n"},
	} {
		got := command(t, nil, c.words...)
		if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, c.want) {
			t.Errorf("hawser %s: code %d, stderr %q; want %q", strings.Join(c.words, " "), got.Code, got.Stderr, c.want)
		}
	}
}

// Claim: --version alone runs the version command.
func TestUsage_Version(t *testing.T) {
	if flag, word := command(t, nil, "--version"), command(t, nil, "version"); flag != word || flag.Code != cmdutil.ExitOK {
		t.Errorf("hawser --version: %+v; hawser version: %+v", flag, word)
	}
}

// Claim: every command with --label rejects a second value for a key.
func TestLabels_SecondValueIsRejected(t *testing.T) {
	o := operator{t, hawsertest.StartCluster(t, 1)}
	for _, name := range []string{"state save", "state versions", "message send"} {
		o.types(cmdutil.ExitUsage, "{}", name+" a --label step=1 --label step=2", `the key "step" is given twice`)
	}
}

// Claim: a label is not split at commas, and may be repeated with the same value. A trailing
// newline is dropped.
func TestLabels_KeepCommas(t *testing.T) {
	env := &cmdutil.Env{Getenv: func(string) string { return "" }}
	app := newApp(env)
	var got map[string]string
	app.Command("state").Command("save").Action = func(c *cli.Context) (err error) {
		got, err = cmdutil.LabelsFromFlag(c)
		return err
	}
	err := app.RunContext(t.Context(), []string{"hawser", "state", "save", "--label", "to=a,to=b", "--label", "to=a,to=b\r\n", "a"})
	if err != nil || !maps.Equal(got, map[string]string{"to": "a,to=b"}) {
		t.Errorf("got %q, %v", got, err)
	}
}

// Claim: a command that hawser suggests receives the agent's exact name as its argument, whatever
// characters the name contains. This also holds if the suggestion is part of an error message with
// other text that needs escaping. Method: run the suggestion for every command through a real
// shell.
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
