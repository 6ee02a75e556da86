// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
)

func (p *program) stateRemove() *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "remove versions for good", ArgsUsage: "AGENT VERSION [VERSION...]",
		Description: `Removes up to 512 versions: either all of them or none. The head, pinned
versions and versions in cuts cannot be removed. A version that is already gone causes no
error.

Examples:
   hawser state remove researcher-7 3
   hawser state remove researcher-7 3 4 9`,
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			numbers := make([]uint64, 0, c.NArg()-1)
			for i := 1; i < c.NArg(); i++ {
				number, err := versionArgument(c, i)
				if err != nil {
					return err
				}
				numbers = append(numbers, number)
			}
			agent := conn.Agent(c.Args().First())
			if err := agent.RemoveVersions(ctx, numbers...); err != nil {
				return err
			}
			return p.result(c, struct {
				Agent    string   `json:"agent"`
				Versions []uint64 `json:"versions"`
			}{agent.ID().Name, numbers}, "removed from %s: %s\n", escape(agent.ID().String()), strings.Join(c.Args().Tail(), ", "))
		}),
	}
}
