// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

func (p *program) stateRollback() *cli.Command {
	return &cli.Command{
		Name: "rollback", Usage: "append a version equal to an older one", ArgsUsage: "AGENT [VERSION]",
		Description: `Nothing is removed: the agent's head becomes a new version with the content of
the old one. The command rolls back only if the head has not changed since the command
started, or is the version in --expect-version. Instead of VERSION, --at chooses the
version that the agent had at a given time.

Examples:
   hawser state rollback researcher-7 1
   hawser state rollback researcher-7 2 --force
   hawser state rollback researcher-7 --at 14:05`,
		Flags: []cli.Flag{
			atFlag("take the version that the agent had at this"),
			&cli.Uint64Flag{Name: flagExpect, Usage: "only if the head is version `N`", DefaultText: "the head found at the start"},
			&cli.BoolFlag{Name: flagForce, Usage: "even if a process owns the agent: its claim ends, and the next owner resumes from the new head"},
			&cli.StringFlag{Name: flagRequestID, Usage: "repeat the rollback that printed this `ID`, unchanged"},
		},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			at, err := atOf(c)
			number := uint64(0)
			switch {
			case err != nil:
			case at.IsZero() == (c.NArg() < 2):
				err = usageErrorf("which version? Give either its number or --%s", flagAt)
			case at.IsZero():
				number, err = versionArgument(c, 1)
			}
			if err != nil {
				return err
			}
			agent := conn.Agent(c.Args().First())
			if !at.IsZero() {
				if number, err = numberAt(ctx, agent, at); err != nil {
					return err
				}
			}
			return p.rollback(ctx, c, agent, number)
		}),
	}
}

// numberAt returns the number of the version that was the agent's head at the given time.
func numberAt(ctx context.Context, agent *client.Agent, at time.Time) (uint64, error) {
	oldest := hawser.Version{}
	for v, err := range agent.Versions(ctx, client.Limit(0)) {
		if err != nil {
			return 0, err
		}
		if !v.CreatedAt.After(at) {
			return v.Number, nil
		}
		oldest = v
	}
	return 0, &hawser.Error{
		Code: hawser.CodeNotFound, Op: "rollback", Key: agent.ID().String(),
		Msg: fmt.Sprintf("has no version from before %s; the oldest that is kept is %d, of %s", clock(at), oldest.Number, clock(oldest.CreatedAt)),
	}
}

func (p *program) rollback(ctx context.Context, c *cli.Context, agent *client.Agent, number uint64) error {
	option, err := rollbackCondition(ctx, c, agent)
	if err != nil {
		return err
	}
	options := []client.WriteOption{option}
	if c.Bool(flagForce) {
		options = append(options, client.Force())
	}
	v, err := agent.Rollback(ctx, number, options...)
	switch {
	case errors.Is(err, hawser.ErrFenced):
		return hint(err, "--%s ends the claim: the next owner resumes from the old version", flagForce)
	case errors.Is(err, hawser.ErrConflict):
		return hint(err, "somebody saved in between; look at the head, then decide")
	case err != nil:
		return err
	}
	return p.result(c, viewVersion(v), "version %d of %s is version %d again: %d bytes, sha256 %s\n",
		v.Number, escape(v.Agent.String()), number, v.Size, v.SHA256)
}

func rollbackCondition(ctx context.Context, c *cli.Context, agent *client.Agent) (client.WriteOption, error) {
	switch {
	case c.IsSet(flagRequestID) && c.IsSet(flagExpect):
		return nil, usageErrorf("--%s and --%s exclude each other", flagExpect, flagRequestID)
	case c.IsSet(flagRequestID):
		id, err := parseRequest(c, hawser.RequestRollback)
		return client.WithRequestID(id), err
	case c.IsSet(flagExpect):
		return client.ExpectVersion(c.Uint64(flagExpect)), nil
	}
	head, err := headNumber(ctx, agent)
	return client.ExpectVersion(head), err
}
