// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"errors"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/statecmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/txncmd"
	"github.com/hawserdb/hawser/internal/app/archiveview"
)

func stateCommands(env *cmdutil.Env) *cli.Command {
	return queryGroup("state", "print, compare and list the states in an archive", &cli.Command{
		Name: "get", Usage: "print an agent's state in an archive, by version or by time", ArgsUsage: "FILE AGENT[@VERSION]",
		Description: queryHelp("state get", " --at selects the last version that was saved at or before TIME. A time without a zone is local, "+
			"and one without a date is within the last 24 hours. Without --file, -o json "+statecmd.StateJSONHelp, " researcher-7@1"),
		Flags: slices.Concat(statecmd.VersionFlags("print"), []cli.Flag{statecmd.FileFlag()}, chainFlags("FILE")),
		Action: historyQuery(env, true, func(c *cli.Context, v archiveview.View, ref hawser.VersionRef) error {
			found, err := archivedStates(c.Context, v)(ref)
			if err != nil {
				return err
			}
			return statecmd.PrintState(env, c, found.Version, found.State)
		}),
	}, &cli.Command{
		Name: "diff", Usage: "show the differences between two versions in an archive", ArgsUsage: "FILE AGENT FROM TO",
		Description: queryHelp("state diff", " FROM and TO are version numbers, and AGENT@FROM AGENT@TO selects the same versions. "+
			"For JSON states, it lists the paths that differ, and for other states the byte ranges.", " researcher-7 1 2"),
		Flags: append(chainFlags("FILE"), cmdutil.ExitCodeFlag(), cmdutil.FullFlag()),
		Action: historyQuery(env, false, func(c *cli.Context, v archiveview.View, ref hawser.VersionRef) error {
			return diffVersions(env, c, archivedStates(c.Context, v), ref.Agent)
		}),
	}, &cli.Command{
		Name: "versions", Usage: "list the versions of an agent in an archive, newest first", ArgsUsage: "FILE AGENT",
		Description: queryHelp("state versions", "", " researcher-7"),
		Flags:       listFlags(),
		Action: historyQuery(env, false, func(c *cli.Context, v archiveview.View, ref hawser.VersionRef) error {
			return cmdutil.PrintList(env, c, v.Versions(c.Context, ref.Agent), cmdutil.NewVersionView, statecmd.VersionColumns)
		}),
	}, &cli.Command{
		Name: "show", Usage: "describe one version in an archive", ArgsUsage: "FILE AGENT[@VERSION]",
		Description: queryHelp("state show", ` "hawser snapshot state get" prints the state itself.`, " researcher-7@1"),
		Flags:       append(statecmd.VersionFlags("describe"), chainFlags("FILE")...),
		Action: historyQuery(env, true, func(c *cli.Context, v archiveview.View, ref hawser.VersionRef) error {
			version, err := v.Version(c.Context, ref)
			if err != nil {
				return err
			}
			return cmdutil.PrintVersion(env, cmdutil.WantsJSON(c), version)
		}),
	})
}

// archivedStates returns a reader of the states in an archive.
func archivedStates(ctx context.Context, v archiveview.View) txncmd.StateReader {
	states := v.States()
	return func(ref hawser.VersionRef) (client.Checkpoint, error) {
		version, state, err := states.Read(ctx, ref)
		if errors.Is(err, hawser.ErrCorrupt) {
			err = cmdutil.WithHint(err, "\"hawser snapshot extract\" writes the intact versions of a damaged history")
		}
		return client.Checkpoint{Version: version, State: state}, err
	}
}

func diffVersions(env *cmdutil.Env, c *cli.Context, read txncmd.StateReader, id hawser.AgentID) error {
	from, to, err := statecmd.DiffArguments(c)
	if err != nil {
		return err
	}
	older, err := read(hawser.VersionRef{Agent: id, Number: from})
	if err != nil {
		return err
	}
	newer, err := read(hawser.VersionRef{Agent: id, Number: to})
	if err != nil {
		return err
	}
	d, err := client.CompareContext(c.Context, older, newer, cmdutil.DiffOptions(c)...)
	if err != nil {
		return err
	}
	return statecmd.ShowDiff(env, c, d)
}
