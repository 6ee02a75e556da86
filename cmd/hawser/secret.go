// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster/peer"
)

const flagIfMissing = "if-missing"

func (p *program) secretGenerate() *cli.Command {
	return &cli.Command{
		Name: "generate", Usage: "make a cluster secret, which every node of a cluster shares, or a key for encryption",
		Description: `Keep the secret out of logs and shell histories. Write it to a file that only
its owner can read, and copy that file to every node. This command also makes keys for
--encryption-key-file. Generate a separate key for that, and keep a copy outside the
nodes.

Examples:
   hawser secret generate -f secret
   hawser secret generate -f encryption.key`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: flagFile, Aliases: []string{"f"}, Usage: "write to a new `FILE` with mode 0600; - is stdout"},
			&cli.BoolFlag{Name: flagIfMissing, Usage: "with --file: keep an existing file, and succeed"},
		},
		Action: func(c *cli.Context) error {
			path := c.String(flagFile)
			if path == "" && c.IsSet(flagFile) { // an unset shell variable must not send the secret to a log
				return usageErrorf("--%s is empty: name a file, or - for stdout", flagFile)
			}
			secret := peer.NewSecret() + "\n"
			toFile := path != "" && path != "-"
			if c.Bool(flagIfMissing) && !toFile {
				return usageErrorf("--%s needs --%s", flagIfMissing, flagFile)
			}
			if toFile {
				err := writeSecret(path, secret)
				if c.Bool(flagIfMissing) && errors.Is(err, fs.ErrExist) {
					_, err = peer.ReadSecret(path) // the existing file must contain a valid secret
				}
				return err
			}
			if wantsJSON(c) {
				return p.writeJSON(map[string]string{"secret": secret[:len(secret)-1]})
			}
			_, err := fmt.Fprint(p.stdout, secret)
			return err
		},
	}
}

// writeSecret writes a secret to a file that must not exist yet.
func writeSecret(path, secret string) error {
	if err := createFile(path, []byte(secret), "use it, or choose another file"); err != nil {
		return fmt.Errorf("write the secret: %w", err)
	}
	return nil
}
