// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// app returns the command tree. cli/v2 parses flags and prints help. It ignores flags after
// arguments, so normalizeArgs must reorder the command line first.
func (p *program) app() *cli.App {
	app := &cli.App{
		Name:  "hawser",
		Usage: "a replicated store for the state of AI agents",
		Description: "Flags may stand before or after arguments; -- ends them. Exit codes: 0 ok,\n" +
			"1 error, 2 usage, 3 not found, 4 conflict or fenced, 5 unavailable,\n6 outcome unknown.",
		UsageText:                 "hawser COMMAND [flags] [arguments]",
		HideVersion:               true,
		HideHelpCommand:           true,
		DisableSliceFlagSeparator: true,
		Reader:                    p.stdin,
		Writer:                    p.stdout,
		ErrWriter:                 p.stderr,
		// Env.ReportError prints errors and chooses the exit code, so cli must neither print nor
		// exit.
		ExitErrHandler: func(*cli.Context, error) {},
		OnUsageError:   func(_ *cli.Context, err error, _ bool) error { return err },
		Commands: []*cli.Command{
			offline(p.server()), parent(p.dev()), parent(p.demo()), parent(p.drill()),
			group("state", "save, restore and list the states of agents",
				p.stateSave(), p.stateRestore(), p.stateVersions(), p.stateShow(), p.stateDiff(), p.stateRollback(),
				p.statePin(), p.stateRemove(), p.stateVerify(), p.stateImpact()),
			group("agent", "list, show, own, fork and delete agents", p.agentList(), p.agentShow(), parent(p.agentRun()), p.agentClaims(),
				p.agentHandover(), p.agentUnclaim(), p.agentHealth(), p.agentWaiting(), p.agentAnomalies(), p.agentEvents(), p.agentQuarantine(), p.agentRelease(), p.agentFork(), p.agentDelete(), p.agentUndelete()),
			group("namespace", "list the namespaces of agents", p.namespaceList()),
			parent(p.lock()), p.watchEvents(), p.txn(), p.message(), p.effect(), p.cut(),
			group("retention", "say which versions are kept", p.retentionShow(), p.retentionSet()),
			group("cluster", "show and change the set of nodes", offline(p.clusterPrepare()), p.clusterStatus(), p.clusterMembers(), p.clusterHistory(),
				p.clusterTransfer(), p.clusterPromote(), p.clusterRemove(), p.clusterFinishUpgrade(), offline(p.clusterRecover()), p.clusterAudit()),
			group("token", "make and revoke the tokens by which programs prove who they are", p.tokenCreate(), p.tokenList(), p.tokenShow(), p.tokenRevoke()),
			group("access", "say who may do what", p.accessGrant(), p.accessRevoke(), p.accessList(), p.accessExplain(), p.accessEnable(), p.accessDisable()),
			p.audit(),
			group("limits", "limit what namespaces and identities use", p.limitsShow(), p.limitsSet(), p.limitsRemove()),
			p.snapshot(), p.backup(), p.doctor(),
			group("recover", "work with the data directory of a stopped node", offline(p.recoverArchive()), offline(p.recoverToken())),
			group("bench", "measure a cluster", p.benchSave(), p.benchRestore(), p.benchTrace(), p.benchLarge(), p.benchFailover(),
				p.benchLeases(), p.benchAgents(), p.benchWatch(), p.benchTxn()),
			group("secret", "make cluster secrets", offline(p.secretGenerate())), p.cert(), p.context(),
			offline(p.version()), offline(p.completion()),
		},
	}
	p.addStale(app.Commands, "")
	for _, top := range app.Commands {
		for _, leaf := range leaves([]*cli.Command{top}) {
			p.finish(top.Name, leaf)
		}
	}
	app.Setup() // runs only once; after setHelpNames it would add the program name to each name again
	nameAll(app.Name, app.Commands)
	return app
}

// nameAll sets the full name of every command, such as "hawser state save".
func nameAll(above string, commands []*cli.Command) {
	for _, c := range commands {
		c.HelpName = above + " " + c.Name
		nameAll(c.HelpName, c.Subcommands)
	}
}

// group returns a command that consists only of subcommands.
func group(name, usage string, commands ...*cli.Command) *cli.Command {
	return &cli.Command{
		Name: name, Usage: usage, Subcommands: commands, HideHelpCommand: true,
		UsageText: "hawser " + name + " COMMAND [flags] [arguments]",
	}
}

// offline marks a command that contacts no node. The command still accepts all global flags, but
// its help shows only --output and the flags in used.
func offline(command *cli.Command, used ...string) *cli.Command {
	for _, f := range globalFlags() {
		if !slices.Contains(append(used, flagOutput), f.Names()[0]) {
			hide(f)
		}
		command.Flags = append(command.Flags, f)
	}
	return command
}

// leaves returns the commands that have no subcommands.
func leaves(commands []*cli.Command) []*cli.Command {
	var found []*cli.Command
	for _, c := range commands {
		if len(c.Subcommands) == 0 {
			found = append(found, c)
			continue
		}
		found = append(found, leaves(c.Subcommands)...)
	}
	return found
}

// finish adds the global flags to a leaf command, adds the names of environment variables to its
// help, and makes it check the number of arguments.
func (p *program) finish(top string, leaf *cli.Command) {
	if !slices.ContainsFunc(leaf.Flags, func(f cli.Flag) bool { return f.Names()[0] == flagOutput }) {
		leaf.Flags = append(leaf.Flags, globalFlags()...)
	}
	for _, f := range leaf.Flags {
		if top != "context" || f.Names()[0] == flagOutput { // a context stores only flags from the command line
			document(leaf, f)
		}
	}
	leaf.HideHelpCommand = true // otherwise an agent named "help" would print the help
	leaf.OnUsageError = func(_ *cli.Context, err error, _ bool) error { return ofCommand(leaf.HelpName, badValue(leaf, err)) }
	action := leaf.Action
	leaf.Action = func(c *cli.Context) error {
		if err := checkArguments(leaf, c.Args().Slice()); err != nil {
			return ofCommand(leaf.HelpName, err)
		}
		return ofCommand(leaf.HelpName, action(c))
	}
}

// badValue rewrites cli's error for a malformed flag value as a usage error.
func badValue(leaf *cli.Command, err error) error {
	text := strings.TrimSuffix(strings.ReplaceAll(err.Error(), "for flag -", "for flag --"), ": parse error")
	for _, f := range leaf.Flags {
		if _, ok := f.(*cli.DurationFlag); ok && strings.HasSuffix(text, " --"+f.Names()[0]) {
			text += ": a duration has a unit, such as 5s or 1m30s"
		}
	}
	return usageError(text)
}

// checkArguments checks the number of arguments against ArgsUsage, in which brackets mark optional
// arguments.
func checkArguments(leaf *cli.Command, arguments []string) error {
	names := strings.Fields(leaf.ArgsUsage)
	needed := 0
	for _, n := range names {
		if !strings.HasPrefix(n, "[") {
			needed++
		}
	}
	if len(arguments) < needed {
		return usageErrorf("%s is missing", names[len(arguments)])
	}
	if len(arguments) > len(names) && !strings.HasSuffix(leaf.ArgsUsage, "...]") {
		return usageErrorf("surplus argument %q", arguments[len(names)])
	}
	return nil
}
