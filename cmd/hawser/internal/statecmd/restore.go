// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"context"
	"errors"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/app/thread"
)

// RollbackCommand returns the "hawser state rollback" command.
func RollbackCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "rollback", Usage: "append a new version with the content of an older version", ArgsUsage: "AGENT [VERSION]",
		Description: `Nothing is removed: the agent's head becomes a new version with the content of
the old one. The command rolls back only if the head has not changed since the command
started, or is the version in --expect-version. Instead of VERSION, --at chooses the
version that the agent had at a given time. A LangGraph thread is rolled back with its subgraphs.

Examples:
   hawser state rollback researcher-7 1
   hawser state rollback researcher-7 2 --force
   hawser state rollback researcher-7 --at 14:05`,
		Flags: []cli.Flag{
			cmdutil.AtFlag("roll back to the version that the agent had at this"),
			&cli.Uint64Flag{Name: cmdutil.FlagExpectVersion, Usage: "roll back only if the head is version `N`", DefaultText: "the head when the command starts"},
			&cli.BoolFlag{Name: cmdutil.FlagForce, Usage: "roll back even if a process owns the agent: its claim ends, and the next owner resumes from the new head"},
			&cli.StringFlag{Name: cmdutil.FlagRequestID, Usage: "retry the rollback that printed this request `ID`, with the same arguments"},
		},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			at, err := cmdutil.AtFromFlag(ctx, c, conn)
			number := uint64(0)
			switch {
			case err != nil:
			case at.IsZero() == (c.NArg() < 2):
				err = cmdutil.UsageErrorf("specify either a version number or --%s", cmdutil.FlagAt)
			case at.IsZero():
				number, err = versionArgument(c, 1)
			}
			if err != nil {
				return err
			}
			agent := conn.Agent(c.Args().First())
			if !at.IsZero() {
				v, err := agent.VersionAt(ctx, at)
				if err != nil {
					return err
				}
				number = v.Number
			}
			return rollback(ctx, env, c, conn, agent, number)
		}),
	}
}

func rollback(ctx context.Context, env *cmdutil.Env, c *cli.Context, conn *client.Client, agent *client.Agent, number uint64) error {
	option, expect, err := rollbackCondition(ctx, c, agent)
	if err != nil {
		return err
	}
	options := []client.WriteOption{option}
	if c.Bool(cmdutil.FlagForce) {
		options = append(options, client.Force())
	}
	var v hawser.Version
	err = thread.Rollback(ctx, conn, c.Args().First(), number, thread.Condition{Expect: expect, Force: c.Bool(cmdutil.FlagForce)}, func() (err error) {
		v, err = agent.Rollback(ctx, number, options...)
		return err
	})
	switch {
	case errors.Is(err, hawser.ErrFenced):
		return cmdutil.WithHint(err, "--%s ends the claim: the next owner resumes from the old version", cmdutil.FlagForce)
	case errors.Is(err, hawser.ErrConflict):
		return cmdutil.WithHint(err, "another writer has saved in the meantime; check the new head before you retry")
	case err != nil:
		return err
	}
	warnAboutRestOfThread(ctx, env, conn, v.Agent.Name)
	if err := warnAboutCommits(ctx, env, conn, agent, number, v.Revision); err != nil && !errors.Is(err, hawser.ErrUnimplemented) {
		cmdutil.Notef(env.Stderr, "hawser: warning: the check for undone transactions has failed: %s\n", cmdutil.Escape(err.Error()))
	}
	return env.Result(c, cmdutil.NewVersionView(v), "version %d of %s is version %d again: %d bytes, sha256 %s\n",
		v.Number, cmdutil.Escape(v.Agent.String()), number, v.Size, v.SHA256)
}

// warnAboutRestOfThread warns if a rollback has changed only a part of a thread.
func warnAboutRestOfThread(ctx context.Context, env *cmdutil.Env, conn *client.Client, name string) {
	members, _ := thread.Members(ctx, conn, name) // the warning is optional
	rest := thread.Names(slices.DeleteFunc(thread.Live(members), func(m thread.Member) bool { return m.IsRolledBackWith(name) }))
	if len(rest) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: warning: the rollback covers only a part of a thread, which also has these agents: %s\n", cmdutil.Escape(thread.List(rest)))
	}
}

// warnAboutCommits checks the commits that a rollback to version number has undone. It reports the oldest
// commit that other participants keep, and the ids that cannot commit again.
func warnAboutCommits(ctx context.Context, env *cmdutil.Env, conn *client.Client, agent *client.Agent, number uint64, rollback hawser.Revision) error {
	v, err := agent.ShowVersion(ctx, number)
	if err != nil {
		return err
	}
	var blocked []string
	hasWarned := false
	for txn, err := range conn.TxnLog(ctx, client.TxnFilter{Agent: v.Agent.Name, Since: v.CreatedAt}, client.Limit(0)) {
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(txn.Participants, func(p hawser.TxnParticipant) bool { return p.Agent == v.Agent && p.Undone }) {
			continue
		}
		if txn.Once && !txn.Permitted {
			blocked = append(blocked, txn.ID.ID)
		}
		if _, kept := cmdutil.SidesOf(txn); len(kept) > 0 && !hasWarned {
			hasWarned = true
			cmdutil.Notef(env.Stderr, "hawser: warning: the committed transaction %s and later ones are undone for this agent, but not for %s; roll back all participants to the same time\n",
				cmdutil.Escape(txn.ID.ID), cmdutil.Escape(thread.List(kept)))
		}
	}
	if len(blocked) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: warning: %s\n", cmdutil.Escape(twophase.BlockedWarning(v.Agent.Namespace, blocked, uint64(rollback))))
	}
	return nil
}

// rollbackCondition returns the precondition of the rollback, and the head version that it expects.
func rollbackCondition(ctx context.Context, c *cli.Context, agent *client.Agent) (client.WriteOption, *uint64, error) {
	switch {
	case c.IsSet(cmdutil.FlagRequestID) && c.IsSet(cmdutil.FlagExpectVersion):
		return nil, nil, cmdutil.UsageErrorf("--%s and --%s are mutually exclusive", cmdutil.FlagExpectVersion, cmdutil.FlagRequestID)
	case c.IsSet(cmdutil.FlagRequestID):
		id, err := cmdutil.ParseRequestID(c, hawser.RequestRollback)
		return client.WithRequestID(id), id.Expect, err
	case c.IsSet(cmdutil.FlagExpectVersion):
		return client.ExpectVersion(c.Uint64(cmdutil.FlagExpectVersion)), new(c.Uint64(cmdutil.FlagExpectVersion)), nil
	}
	head, err := headNumber(ctx, agent)
	return client.ExpectVersion(head), &head, err
}
