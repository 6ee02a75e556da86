// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/archiveview"
)

const flagStates = "states"

func dumpCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "dump", Usage: "print all records of an archive as JSON lines", ArgsUsage: "FILE",
		Description: `Prints the header and then every record of all namespaces, each as an object with
the keys "type" and "record". Hashes are hex, and payloads and results are base64. The
output is complete only if the exit code is 0.

` + chainHelp + `

Example:
   hawser snapshot dump backup.hawser`,
		Flags: append([]cli.Flag{&cli.BoolFlag{Name: flagStates, Usage: "include the stored keyframes and deltas"}}, chainFlags("FILE")...),
		Action: query(env, func(c *cli.Context, v archiveview.View) error {
			for record, err := range v.Records(c.Context, c.Bool(flagStates)) {
				if err == nil {
					err = env.WriteLine(record)
				}
				if err != nil {
					return err
				}
			}
			return nil
		}),
	}
}
