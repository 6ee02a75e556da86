// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster"
)

func (p *program) recoverToken() *cli.Command {
	return &cli.Command{
		Name: "token", Usage: "make a new administrator's token if the last one is lost",
		Description: `Run this command on a node's machine, as the node's user, and restart the node.
The token works once the node is ready again, which its log reports. The token expires
after a day, so use it to create another token.

Example:
   hawser recover token --data-dir /var/lib/hawser/n1 --save-token token`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: flagDataDir, Usage: "`DIR`, the data directory of the node"},
			&cli.StringFlag{Name: flagAdminName, Value: "recovered", Usage: "`IDENTITY` that becomes an administrator"},
			saveTokenFlag(),
		},
		Action: func(c *cli.Context) error {
			if c.String(flagDataDir) == "" {
				return usageErrorf("--%s is missing: it names the data directory of the node", flagDataDir)
			}
			token, err := cluster.RecoverToken(c.String(flagDataDir), c.String(flagAdminName))
			if err != nil {
				return err
			}
			path := c.String(flagSaveToken)
			switch {
			case path != "":
				err = writeSecret(path, token+"\n")
			case wantsJSON(c):
				return p.writeJSON(map[string]string{"token": token})
			default:
				_, err = fmt.Fprintln(p.stdout, token)
			}
			if err != nil {
				return fmt.Errorf("the token is lost, make another one: %w", err)
			}
			say(p.stderr, "restart the node to make the token good for a day\n")
			return nil
		},
	}
}
