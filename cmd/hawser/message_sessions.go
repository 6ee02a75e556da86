// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
)

const flagAnonymous = "anonymous"

func (p *program) messageEndSessions() *cli.Command {
	return &cli.Command{
		Name: "end-sessions", Usage: "end the sessions in which an identity sends messages", ArgsUsage: "[IDENTITY]",
		Description: `An identity may have 10,000 sessions in a namespace. This command, for
administrators, makes room when a program has left them open. Senders that still run open
new ones. Messages that were sent stay. A send with an unknown outcome can no longer be
retried.

Examples:
   hawser message end-sessions ci-runner
   hawser message end-sessions --anonymous`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: flagAnonymous, Usage: "end the sessions that were opened without an identity"}},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) (err error) {
			if c.Bool(flagAnonymous) == c.Args().Present() {
				return usageErrorf("name either an identity, or give --%s", flagAnonymous)
			}
			var ended uint64
			if c.Bool(flagAnonymous) {
				ended, err = conn.EndAnonymousSessions(ctx)
			} else {
				ended, err = conn.EndSessions(ctx, c.Args().First())
			}
			if err != nil {
				return err
			}
			return p.result(c, map[string]uint64{"ended": ended}, "ended %s\n", plural(ended, "session"))
		}),
	}
}
