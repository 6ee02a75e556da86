// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

func (p *program) stateShow() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "describe one version of an agent's state", ArgsUsage: "AGENT[@VERSION]",
		Description: "Examples:\n   hawser state show researcher-7\n   hawser state show researcher-7@1 -o json",
		Flags:       []cli.Flag{&cli.Uint64Flag{Name: flagVersion, Usage: "describe version `N`", DefaultText: "the head"}},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			v, err := atVersion(c, func(name string, version uint64) (hawser.Version, error) {
				return conn.Agent(name).ShowVersion(ctx, version)
			})
			if err != nil {
				return err
			}
			return p.printVersion(wantsJSON(c), v)
		}),
	}
}

// atVersion calls f with the agent and version from AGENT[@VERSION] and --version. An agent's name
// may itself end in @ and a number, and such an agent takes precedence.
func atVersion[T any](c *cli.Context, f func(name string, version uint64) (T, error)) (T, error) {
	name := c.Args().First()
	found, err := f(name, c.Uint64(flagVersion))
	if !errors.Is(err, hawser.ErrNotFound) || c.IsSet(flagVersion) {
		return found, err
	}
	ref, notRef := parseRef(c, name)
	if notRef != nil {
		return found, err
	}
	return f(ref.Agent.Name, ref.Number)
}
