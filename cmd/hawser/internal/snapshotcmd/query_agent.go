// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"cmp"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/agentcmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/statecmd"
	"github.com/hawserdb/hawser/internal/app/archiveview"
)

const flagDeleted = "deleted"

func agentCommands(env *cmdutil.Env) *cli.Command {
	return queryGroup("agent", "list and show the agents in an archive", &cli.Command{
		Name: "list", Usage: "list the live or the deleted agents in an archive", ArgsUsage: "FILE [PREFIX]",
		Description: queryHelp("agent list", " An archive contains the names of deleted agents, but not their versions.", " crew --deleted"),
		Flags:       listFlags(&cli.BoolFlag{Name: flagDeleted, Usage: "list the deleted agents"}),
		Action: query(env, func(c *cli.Context, v archiveview.View) error {
			_, prefix, err := selection(c, c.Args().Get(1))
			if err != nil {
				return err
			}
			if h := v.Header(); h.Prefix != "" {
				cmdutil.Notef(env.Stderr, "hawser: the archive covers only %q\n", archiveview.Scope(h))
			}
			columns := liveColumns
			if c.Bool(flagDeleted) {
				columns = deletedColumns
			}
			return cmdutil.PrintList(env, c, v.Agents(c.Context, c.String(cmdutil.FlagNamespace), prefix, c.Bool(flagDeleted)), viewAgent, columns)
		}),
	}, &cli.Command{
		Name: "show", Usage: "describe an agent in an archive", ArgsUsage: "FILE AGENT",
		Description: queryHelp("agent show", " An archive contains no claims, so the agent has no owner, and is fenced if it was ever claimed.", " researcher-7"),
		Flags:       chainFlags("FILE"),
		Action: historyQuery(env, false, func(c *cli.Context, v archiveview.View, ref hawser.VersionRef) error {
			a, err := v.Agent(c.Context, ref.Agent)
			if err != nil {
				return err
			}
			if cmdutil.WantsJSON(c) {
				return env.WriteJSON(cmdutil.NewAgentView(a.Agent))
			}
			return agentcmd.PrintAgent(env, a.Agent)
		}),
	})
}

// listedAgentView is the JSON form of an agent in a list.
type listedAgentView struct {
	cmdutil.AgentView
	DeletedAt string `json:"deleted_at,omitempty"`
}

func viewAgent(a archiveview.Agent) listedAgentView {
	return listedAgentView{cmdutil.NewAgentView(a.Agent), cmdutil.FormatTimestamp(a.DeletedAt)}
}

var liveColumns = cmdutil.Columns[archiveview.Agent]{
	Header: agentcmd.AgentColumns.Header,
	Row:    func(a archiveview.Agent) []string { return agentcmd.AgentColumns.Row(a.Agent) },
}

var deletedColumns = cmdutil.Columns[archiveview.Agent]{
	Header: []string{"AGENT", "HEAD", "DELETED"},
	Row: func(a archiveview.Agent) []string {
		return []string{a.ID.Name, cmdutil.FormatUint(a.Head), cmdutil.FormatTime(a.DeletedAt)}
	},
}

func stateCommands(env *cmdutil.Env) *cli.Command {
	return queryGroup("state", "list and show the versions in an archive", &cli.Command{
		Name: "versions", Usage: "list the versions of an agent in an archive, newest first", ArgsUsage: "FILE AGENT",
		Description: queryHelp("state versions", "", " researcher-7"),
		Flags:       listFlags(),
		Action: historyQuery(env, false, func(c *cli.Context, v archiveview.View, ref hawser.VersionRef) error {
			return cmdutil.PrintList(env, c, v.Versions(c.Context, ref.Agent), cmdutil.NewVersionView, statecmd.VersionColumns)
		}),
	}, &cli.Command{
		Name: "show", Usage: "describe one version in an archive", ArgsUsage: "FILE AGENT[@VERSION]",
		Description: queryHelp("state show", ` "hawser snapshot extract" writes the state itself.`, " researcher-7@1"),
		Flags:       append([]cli.Flag{&cli.Uint64Flag{Name: cmdutil.FlagVersion, Usage: "describe version `N`", DefaultText: "the head"}}, chainFlags("FILE")...),
		Action: historyQuery(env, true, func(c *cli.Context, v archiveview.View, ref hawser.VersionRef) error {
			version, err := v.Version(c.Context, ref)
			if err != nil {
				return err
			}
			return cmdutil.PrintVersion(env, cmdutil.WantsJSON(c), version)
		}),
	})
}

func retentionCommands(env *cmdutil.Env) *cli.Command {
	return queryGroup("retention", "show the retention policies in an archive", &cli.Command{
		Name: "show", Usage: "show the retention policies in an archive", ArgsUsage: "FILE [PREFIX]",
		Description: queryHelp("retention show", "", " crew/"),
		Flags:       chainFlags("FILE"),
		Action: query(env, func(c *cli.Context, v archiveview.View) error {
			prefix, err := hawser.NewPrefix(cmp.Or(c.Args().Get(1), v.Header().Prefix))
			if err != nil {
				return err
			}
			r := client.EffectiveRetention{Rules: hawser.DefaultRetention()}
			if r.Policies, r.Source, err = v.Policies(c.Context, c.String(cmdutil.FlagNamespace), prefix); err != nil {
				return err
			}
			if r.Source != nil {
				r.Rules = r.Source.Retention
			}
			if cmdutil.WantsJSON(c) {
				return env.WriteJSON(cmdutil.NewRetentionView(r))
			}
			return statecmd.PrintRetention(env, r)
		}),
	})
}
