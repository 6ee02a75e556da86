// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/statecmd"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/contexts"
)

// normalizeArgs reorders a command line into the only order that cli/v2 understands: the command
// path, flags, "--", arguments. cli silently ignores flags that follow arguments. Flags set by
// environment variables are added unless the command line has them.
//
// Flags end at "--". A flag with a separate value consumes the next word, whatever its form. Global
// flags may also precede the command. If one of hawser's own flags follows the child command of
// "hawser lock" or "agent run", hawser applies the flag to itself and prints a warning on stderr.
// All errors are usage errors.
func normalizeArgs(app *cli.App, args []string, getenv func(string) string) ([]string, error) {
	words := args[1:]
	switch {
	case len(words) > 0 && words[0] == "help":
		words = append(slices.Clone(words[1:]), "--help")
	case len(words) == 1 && words[0] == "--version":
		words = []string{"version"}
	}
	a := argParser{commands: app.Commands, known: cmdutil.GlobalFlags(), set: map[string]bool{}}
	if err := a.parse(words); err != nil {
		return nil, cmdutil.WithCommand(strings.Join(a.path, " "), err)
	}
	switch {
	case a.help:
		addHelp(app, a.path)
		return slices.Concat(args[:1], a.path, []string{"--help"}), nil
	case len(a.path) == 0:
		return nil, cmdutil.UsageErrorf("missing command; available commands: %s", commandNames(app.Commands))
	case a.leaf == nil:
		return nil, cmdutil.WithCommand(a.path[0], cmdutil.UsageErrorf("%s: missing command; available commands: %s", a.path[0], commandNames(a.commands)))
	}
	if len(a.trailing) > 0 {
		cmdutil.Notef(app.ErrWriter, "hawser: %s: interpreted as flags of hawser, not of %s; %s\n", cmdutil.ShellQuote(a.trailing), a.arguments[a.commandArgument()], a.separatorAdvice(words))
	}
	if slices.Equal(a.path, []string{"lock"}) && slices.Equal(a.arguments, []string{"list"}) {
		a.path, a.arguments, a.flags = []string{"agent", "claims"}, nil, append(a.flags, "--locks")
	}
	var err error
	if a.arguments, err = statecmd.ExpandVersionPair(a.leaf.ArgsUsage, a.arguments); err != nil {
		return nil, cmdutil.WithCommand(strings.Join(a.path, " "), err)
	}
	if len(a.arguments) > 0 && strings.HasPrefix(strings.TrimPrefix(a.leaf.ArgsUsage, "["), "AGENT") && !a.set[cmdutil.FlagNamespace] {
		a.arguments[0] = trimOwnNamespace(a.arguments[0], getenv)
	}
	flags := append(a.envFlags(a.applyContext(app, getenv)), a.flags...)
	return slices.Concat(args[:1], a.path, flags, []string{"--"}, a.arguments), nil
}

// trimOwnNamespace lets a command under "hawser agent run" pass $HAWSER_AGENT, which includes the
// namespace, as an agent name. If word equals that variable, trimOwnNamespace returns it without
// the namespace. It returns any other word unchanged.
func trimOwnNamespace(word string, getenv func(string) string) string {
	agent, version, found := strings.Cut(word, "@")
	name, isOwn := strings.CutPrefix(agent, cmp.Or(getenv("HAWSER_NAMESPACE"), hawser.DefaultNamespace)+"/")
	if !isOwn || agent != getenv(cmdutil.EnvAgent) || getenv(cmdutil.EnvFence) == "" {
		return word
	}
	if found {
		name += "@" + version
	}
	return name
}

// argParser splits a command line into the command path, flags and arguments.
type argParser struct {
	commands []*cli.Command // subcommands that the next word may select
	known    []cli.Flag     // flags that are valid at this position of the command line
	leaf     *cli.Command   // nil until a leaf command is selected

	path, flags, arguments []string
	set                    map[string]bool // primary names of the flags seen
	help                   bool

	commandAt int      // index of the child command among the words, 0 until it is seen
	trailing  []string // flags of hawser that follow the child command
}

func (a *argParser) parse(line []string) error {
	words := line
	for len(words) > 0 {
		word := words[0]
		words = words[1:]
		switch {
		case word == "--":
			if a.leaf == nil && len(words) > 0 {
				return cmdutil.UsageErrorf("\"--\" must come after the command name")
			}
			a.arguments = append(a.arguments, words...)
			return nil
		case a.commandAt > 0 && (word == "-h" || word == "--help"):
			a.arguments = append(a.arguments, word) // the help flag belongs to the child command, not to hawser
		case len(word) > 1 && word[0] == '-':
			rest, err := a.parseFlag(word, words)
			if err != nil && a.commandAt > 0 {
				return cmdutil.UsageErrorf("%v; %s", err, a.separatorAdvice(line))
			}
			if err != nil {
				return err
			}
			if a.commandAt > 0 {
				a.trailing = append(append(a.trailing, word), words[:len(words)-len(rest)]...)
			}
			words = rest
		case a.leaf != nil:
			a.arguments = append(a.arguments, word)
			if len(a.arguments) == a.commandArgument()+1 {
				a.commandAt = len(line) - len(words) - 1
			}
		default:
			if err := a.parseCommand(word); err != nil {
				return err
			}
		}
	}
	return nil
}

// commandArgument returns the index of the leaf's argument that is a child command, or -1 if it has
// none.
func (a *argParser) commandArgument() int {
	return slices.Index(strings.Fields(a.leaf.ArgsUsage), "COMMAND")
}

// separatorAdvice suggests a command line that passes the flags to the child command.
func (a *argParser) separatorAdvice(line []string) string {
	command := slices.Clone(line[a.commandAt:])
	if i := slices.Index(command, "--"); i >= 0 {
		command = slices.Delete(command, i, i+1)
	}
	return "to pass them to the command, use: " + string(hawser.Suggest("hawser", nil, slices.Concat(line[:a.commandAt], []string{"--"}, command)...))
}

func (a *argParser) parseCommand(word string) error {
	i := slices.IndexFunc(a.commands, func(c *cli.Command) bool { return c.HasName(word) })
	if i < 0 {
		return cmdutil.UsageErrorf("unknown command %q; available commands: %s", strings.Join(append(a.path, word), " "), commandNames(a.commands))
	}
	command := a.commands[i]
	a.path = append(a.path, command.Name)
	a.commands = command.Subcommands
	if len(command.Subcommands) == 0 {
		a.leaf, a.known = command, command.Flags
	}
	return nil
}

// parseFlag consumes one flag and, if needed, its value from rest. It returns the remaining words.
func (a *argParser) parseFlag(word string, rest []string) ([]string, error) {
	name, _, hasValue := strings.Cut(strings.TrimLeft(word, "-"), "=")
	if name == "help" || name == "h" {
		a.help = true
		return rest, nil
	}
	i := slices.IndexFunc(a.known, func(f cli.Flag) bool { return slices.Contains(f.Names(), name) })
	switch {
	case i < 0 && a.leaf == nil:
		return nil, cmdutil.UsageErrorf("unknown flag %s before the command; put a command's own flags after its name", word)
	case i < 0:
		return nil, cmdutil.UsageErrorf("unknown flag %s%s", word, similarFlagHint(name, a.known))
	}
	f := a.known[i]
	a.set[f.Names()[0]] = true
	a.flags = append(a.flags, word)
	if hasValue || cmdutil.IsBoolFlag(f) {
		return rest, nil
	}
	if len(rest) == 0 {
		return nil, cmdutil.UsageErrorf("flag %s needs a value", word)
	}
	a.flags = append(a.flags, rest[0])
	return rest[1:], nil
}

// applyContext returns a getenv function that includes the settings of the selected context. It stores
// the context's token or error in app.Metadata for [cmdutil.ReadCredentials]. Commands that contact
// no node use no context.
func (a *argParser) applyContext(app *cli.App, getenv func(string) string) func(string) string {
	if a.path[0] == "context" { // "hawser context" stores only flags from the command line
		return func(name string) string {
			if name == "HAWSER_OUTPUT" {
				return getenv(name)
			}
			return ""
		}
	}
	if !contactsNodes(a.leaf) {
		return getenv
	}
	hasAddress := a.set[cmdutil.FlagEndpoints] || hasURLArgument(a.leaf, len(a.arguments))
	inContext, err := contexts.Environment(getenv, a.flagValue(cmdutil.FlagContext), hasAddress)
	if err != nil {
		app.Metadata = map[string]any{cmdutil.MetadataContextError: err}
		return getenv
	}
	if !a.set[cmdutil.FlagTokenFile] {
		app.Metadata = map[string]any{cmdutil.MetadataEnvToken: config.Text(inContext("HAWSER_TOKEN"))}
	}
	if hasAddress {
		return inContext
	}
	return applyURL(app, getenv, inContext)
}

// flagValue returns the value of a flag on the command line, or "" if the flag is absent.
func (a *argParser) flagValue(flag string) string {
	for i, word := range a.flags {
		name, value, hasValue := strings.Cut(strings.TrimLeft(word, "-"), "=")
		switch {
		case name != flag || !strings.HasPrefix(word, "-"):
		case hasValue:
			return value
		case i+1 < len(a.flags):
			return a.flags[i+1]
		}
	}
	return ""
}

// envFlags returns the leaf's flags that are set in the environment but not on the command line.
// The server reads its own variables later, so that it can report all errors at once.
func (a *argParser) envFlags(getenv func(string) string) []string {
	var flags []string
	for _, f := range a.leaf.Flags {
		name := f.Names()[0]
		variable := cmdutil.EnvVarName(a.leaf, name)
		isServerSetting := a.leaf.Name == "server" && !cmdutil.GlobalEnvFlags[name]
		if variable == "" || a.set[name] || isServerSetting {
			continue
		}
		if value := cmdutil.ParseEnvValue(f, getenv(variable)); value != "" {
			flags = append(flags, fmt.Sprintf("--%s=%s", name, value))
		}
	}
	return flags
}

func commandNames(commands []*cli.Command) string {
	var all []string
	for _, c := range commands {
		if !c.Hidden {
			all = append(all, c.Name)
		}
	}
	return strings.Join(all, ", ")
}

// similarFlagHint returns "; did you mean --x?" if a known flag is similar to name, and "" otherwise.
func similarFlagHint(name string, known []cli.Flag) string {
	if s := cli.SuggestFlag(known, name, true); len(s) > len("-x") {
		return fmt.Sprintf("; did you mean %s?", s)
	}
	return ""
}
