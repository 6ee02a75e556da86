// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authcmd

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

const flagIfMissing = "if-missing"

// SecretGenerateCommand returns the "hawser secret generate" command.
func SecretGenerateCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "generate", Usage: "generate a cluster secret or an encryption key",
		Description: `All nodes of a cluster share one secret. Keep it out of logs and shell
histories. Write it to a file that only its owner can read, and copy that file to every
node.

The command also generates keys for --encryption-key-file. Use a separate key for
encryption, and keep a copy outside the nodes.

Examples:
   hawser secret generate -f secret
   hawser secret generate -f encryption.key`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: cmdutil.FlagFile, Aliases: []string{"f"}, Usage: "write to a new `FILE` with mode 0600; - is stdout"},
			&cli.BoolFlag{Name: flagIfMissing, Usage: "with --file: succeed without changes if the file exists"},
		},
		Action: func(c *cli.Context) error {
			path := c.String(cmdutil.FlagFile)
			if path == "" && c.IsSet(cmdutil.FlagFile) { // an unset shell variable must not cause the secret to be printed
				return cmdutil.UsageErrorf("--%s is empty; specify a file, or - for stdout", cmdutil.FlagFile)
			}
			secret := peer.NewSecret() + "\n"
			toFile := path != "" && path != "-"
			if c.Bool(flagIfMissing) && !toFile {
				return cmdutil.UsageErrorf("--%s requires --%s", flagIfMissing, cmdutil.FlagFile)
			}
			if toFile {
				err := cmdutil.WriteSecret(path, secret)
				if c.Bool(flagIfMissing) && errors.Is(err, fs.ErrExist) {
					_, err = peer.ReadSecret(path) // the existing file must contain a valid secret
				}
				return err
			}
			if cmdutil.WantsJSON(c) {
				return env.WriteJSON(map[string]string{"secret": secret[:len(secret)-1]})
			}
			_, err := fmt.Fprint(env.Stdout, secret)
			return err
		},
	}
}
