// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/snapshot"
)

// queryGroup returns a group of commands that read an archive like the live commands with the same names.
func queryGroup(name, usage string, commands ...*cli.Command) *cli.Command {
	for _, c := range commands {
		cmdutil.Offline(c, cmdutil.FlagNamespace)
	}
	group := cmdutil.Group("snapshot "+name, usage, commands...)
	group.Name = name
	return group
}

// queryHelp returns the description of a command that mirrors a live command.
func queryHelp(live, remark, example string) string {
	return `Prints the output of "hawser ` + live + `" as of the archive, without a server.` + remark +
		"\n\n" + chainHelp + "\n\nExample:\n   " + string(hawser.Suggest("hawser snapshot", strings.Fields(live))) + " backup.hawser" + example
}

// query returns an action that calls f with a view of the whole archive or chain in the first argument.
func query(env *cmdutil.Env, f func(*cli.Context, archiveview.View) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		return withArchive(env, c, func(a *snapshot.Archive) error { return f(c, archiveview.Of(a)) })
	}
}

// listFlags returns the flags of a command that lists items of an archive.
func listFlags(own ...cli.Flag) []cli.Flag {
	return append(append(own, cmdutil.LimitFlag()), chainFlags("FILE")...)
}
