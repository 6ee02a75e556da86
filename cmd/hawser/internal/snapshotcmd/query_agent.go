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
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const flagDeleted = "deleted"

func agentCommands(env *cmdutil.Env) *cli.Command {
	return queryGroup("agent", "list and show the agents in an archive", &cli.Command{
		Name: "list", Usage: "list the live or the deleted agents in an archive", ArgsUsage: "FILE [PREFIX]",
		Description: queryHelp("agent list", " An archive contains the names of deleted agents, but not their versions. "+
			`STORED counts the states as the cluster stored them; "hawser snapshot sizes" shows the bytes in the file.`, " crew --deleted"),
		Flags: listFlags(&cli.BoolFlag{Name: flagDeleted, Usage: "list the deleted agents"}, cmdutil.TagFlag("list only agents that have `TAG`")),
		Action: prefixQuery(env, func(c *cli.Context, v archiveview.View, s archiveview.Selection) error {
			return listAgents(env, c, v, cmp.Or(s.Namespace, hawser.DefaultNamespace), s.Prefix)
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

func listAgents(env *cmdutil.Env, c *cli.Context, v archiveview.View, namespace, prefix string) error {
	if h := v.Header(); h.Prefix != "" {
		cmdutil.Notef(env.Stderr, "hawser: the archive covers only %q\n", archiveview.Scope(h))
	}
	switch {
	case c.Bool(flagDeleted) && c.IsSet(cmdutil.FlagTag):
		return cmdutil.UsageErrorf("--%s cannot be used with --%s, because an archive does not contain the tags of deleted agents", cmdutil.FlagTag, flagDeleted)
	case c.Bool(flagDeleted):
		return cmdutil.PrintList(env, c, v.Agents(c.Context, namespace, prefix, true), viewAgent, deletedColumns)
	case !c.IsSet(cmdutil.FlagTag):
		return cmdutil.PrintList(env, c, v.Agents(c.Context, namespace, prefix, false), viewAgent, liveColumns)
	}
	tags, err := wire.QueryTags(c.StringSlice(cmdutil.FlagTag))
	if err != nil {
		return err
	}
	return cmdutil.PrintList(env, c, v.Tagged(c.Context, namespace, prefix, tags), viewAgent, liveColumns)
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

func retentionCommands(env *cmdutil.Env) *cli.Command {
	return queryGroup("retention", "show the retention policies in an archive", &cli.Command{
		Name: "show", Usage: "show the retention policies in an archive", ArgsUsage: "FILE [PREFIX]",
		Description: queryHelp("retention show", "", " crew/"),
		Flags:       chainFlags("FILE"),
		Action: prefixQuery(env, func(c *cli.Context, v archiveview.View, s archiveview.Selection) (err error) {
			namespace := cmp.Or(s.Namespace, hawser.DefaultNamespace)
			prefix := cmp.Or(s.Prefix, v.Header().Prefix)
			r := client.EffectiveRetention{Rules: hawser.DefaultRetention()}
			if r.Policies, r.Source, err = v.Policies(c.Context, namespace, prefix); err != nil {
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
