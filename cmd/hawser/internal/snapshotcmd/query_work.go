// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/effectcmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/messagecmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/txncmd"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const flagOpen = "open"

func messageCommands(env *cmdutil.Env) *cli.Command {
	return queryGroup("message", "list the messages in an archive", &cli.Command{
		Name: "list", Usage: "list an agent's pending messages in an archive, oldest first", ArgsUsage: "FILE AGENT",
		Description: queryHelp("message list", "", " researcher-7"),
		Flags:       listFlags(),
		Action: workQuery(env, func(c *cli.Context, v archiveview.View, agent hawser.AgentID) error {
			return cmdutil.PrintList(env, c, v.Messages(c.Context, agent), cmdutil.NewMessageView, messagecmd.MessageColumns)
		}),
	})
}

func effectCommands(env *cmdutil.Env) *cli.Command {
	return queryGroup("effect", "list and show the effects in an archive", &cli.Command{
		Name: "list", Usage: "list an agent's effects in an archive, sorted by ID", ArgsUsage: "FILE AGENT",
		Description: queryHelp("effect list", "", " researcher-7 --open"),
		Flags:       listFlags(&cli.BoolFlag{Name: flagOpen, Usage: "list only open effects"}),
		Action: workQuery(env, func(c *cli.Context, v archiveview.View, agent hawser.AgentID) error {
			effects := v.Effects(c.Context, agent)
			if c.Bool(flagOpen) {
				effects = cmdutil.Filter(effects, func(e hawser.Effect) bool { return e.State == hawser.EffectOpen })
			}
			return cmdutil.PrintList(env, c, effects, cmdutil.NewEffectView, effectcmd.EffectColumns)
		}),
	}, &cli.Command{
		Name: "show", Usage: "show an effect in an archive, or write its result to a file", ArgsUsage: "FILE AGENT EFFECT",
		Description: queryHelp("effect show", "", " researcher-7 charge-4711"),
		Flags:       append([]cli.Flag{&cli.StringFlag{Name: cmdutil.FlagFile, Aliases: []string{"f"}, Usage: "write the result to `PATH`; - is stdout"}}, chainFlags("FILE")...),
		Action: workQuery(env, func(c *cli.Context, v archiveview.View, agent hawser.AgentID) error {
			e, err := v.Effect(c.Context, agent, c.Args().Get(2))
			if err != nil {
				return err
			}
			return effectcmd.ShowEffect(env, c, e)
		}),
	})
}

func cutCommands(env *cmdutil.Env) *cli.Command {
	return queryGroup("cut", "list and show the cuts in an archive", &cli.Command{
		Name: "list", Usage: "list the cuts in an archive", ArgsUsage: "FILE",
		Description: queryHelp("cut list", "", ""),
		Flags:       listFlags(),
		Action: query(env, func(c *cli.Context, v archiveview.View) error {
			return cmdutil.PrintList(env, c, v.Cuts(c.Context, c.String(cmdutil.FlagNamespace)), jsonview.OfCut, txncmd.CutColumns)
		}),
	}, &cli.Command{
		Name: "show", Usage: "show a cut in an archive, with its agents", ArgsUsage: "FILE NAME",
		Description: queryHelp("cut show", "", " before-upgrade"),
		Flags:       chainFlags("FILE"),
		Action: query(env, func(c *cli.Context, v archiveview.View) error {
			cut, err := findNamed(c, func(r reading) (hawser.Cut, error) {
				name, err := hawser.NewAgentID(r.namespace, r.name)
				if err != nil {
					return hawser.Cut{}, err
				}
				return v.Cut(c.Context, name)
			})
			if err != nil {
				return err
			}
			return txncmd.PrintCut(env, c, cut)
		}),
	})
}
