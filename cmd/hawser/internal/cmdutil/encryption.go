// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// EncryptionFlags returns the flags that provide an encryption key. The argument what is the help
// text that describes the key's purpose.
func EncryptionFlags(what string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: FlagEncryptionKeyFile, Usage: "`FILE` with the key that " + what + ", from \"hawser secret generate\""},
		&cli.StringFlag{Name: FlagEncryptionKeyCommand, Usage: "`COMMAND` that prints the key, such as a KMS client; replaces the key file"},
	}
}

// ArchiveKeyFlags returns the encryption flags of a command that reads an archive.
func ArchiveKeyFlags() []cli.Flag { return EncryptionFlags("decrypts the archive") }

// KeyArguments returns the encryption flag that is set and its value, or nil if none is set.
func KeyArguments(c *cli.Context) []string {
	for _, name := range []string{FlagEncryptionKeyFile, FlagEncryptionKeyCommand} {
		if value := c.String(name); value != "" {
			return []string{"--" + name, value}
		}
	}
	return nil
}

// ReadKeys returns the encryption keys from the flags, or nil if no flag is set.
func ReadKeys(c *cli.Context) (encryption.Secrets, error) {
	source := encryption.Source{File: config.ExpandHome(c.String(FlagEncryptionKeyFile)), Command: c.String(FlagEncryptionKeyCommand)}
	if source.File != "" && source.Command != "" {
		return nil, UsageErrorf("--%s and --%s are mutually exclusive", FlagEncryptionKeyFile, FlagEncryptionKeyCommand)
	}
	return source.Read(c.Context)
}
