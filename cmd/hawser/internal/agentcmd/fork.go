// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"errors"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
)

// ForkCommand returns the "hawser agent fork" command.
func ForkCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "fork", Usage: "create an agent from a version of another agent", ArgsUsage: "SOURCE[@VERSION] TARGET",
		Description: `The target's first version is the source's head, or VERSION if given. A fork
costs one small log entry, regardless of the state's size. Later changes to one agent do not
affect the other. The target must not exist. A LangGraph thread is forked with its subgraphs.

Examples:
   hawser agent fork researcher-7 researcher-7b
   hawser agent fork researcher-7@1 researcher-7c`,
		Flags: []cli.Flag{&cli.StringFlag{Name: cmdutil.FlagRequestID, Usage: "retry the fork that printed this request `ID`, with the same arguments"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			source, number, options, err := forkSource(ctx, c, conn)
			if err != nil {
				return err
			}
			var v hawser.Version
			err = thread.Fork(ctx, conn, source, number, c.Args().Get(1), func() (err error) {
				v, err = conn.Agent(source).Fork(ctx, c.Args().Get(1), options...)
				return err
			})
			switch {
			case errors.Is(err, hawser.ErrConflict):
				return cmdutil.WithHint(err, "the target already exists: choose another name, or delete the target first")
			case err != nil:
				return err
			}
			return env.Result(c, cmdutil.NewVersionView(v), "version %d of %s is %s: %d bytes, sha256 %s\n",
				v.Number, cmdutil.Escape(v.Agent.String()), cmdutil.Escape(v.Origin.String()), v.Size, v.SHA256)
		}),
	}
}

// forkSource parses the argument SOURCE[@VERSION] and --request-id. An agent whose name is the whole
// argument takes precedence, as in "hawser state get".
func forkSource(ctx context.Context, c *cli.Context, conn *client.Client) (source string, number uint64, options []client.ForkOption, err error) {
	source = c.Args().First()
	hasVersion := strings.Contains(source, "@")
	if hasVersion {
		_, err := conn.Agent(source).ShowVersion(ctx, 0)
		hasVersion = errors.Is(err, hawser.ErrNotFound) || errors.Is(err, hawser.ErrPermissionDenied) || errors.Is(err, hawser.ErrInvalid)
		if err != nil && !hasVersion {
			return "", 0, nil, err
		}
	}
	if hasVersion {
		ref, err := cmdutil.ParseVersionRef(c, source)
		if err != nil {
			return "", 0, nil, err
		}
		source, number = ref.Agent.Name, ref.Number
		options = append(options, client.AtVersion(ref.Number))
	}
	if c.IsSet(cmdutil.FlagRequestID) {
		id, err := hawser.ParseRequestID(c.String(cmdutil.FlagRequestID))
		if err != nil {
			return "", 0, nil, err
		}
		options = append(options, client.WithRequestID(id))
	}
	return source, number, options, nil
}
