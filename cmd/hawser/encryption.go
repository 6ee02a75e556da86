// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

const (
	flagEncryptionKeyFile    = "encryption-key-file"
	flagEncryptionKeyCommand = "encryption-key-command"
)

// encryptionFlags returns the flags that provide an encryption key. what describes the purpose of
// the key in the help.
func encryptionFlags(what string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: flagEncryptionKeyFile, Usage: "`FILE` with the key that " + what + ", made by \"hawser secret generate\""},
		&cli.StringFlag{Name: flagEncryptionKeyCommand, Usage: "`COMMAND` that prints the key instead, as tools of a KMS do"},
	}
}

// archiveFlags returns the encryption flags of a command that reads an archive.
func archiveFlags() []cli.Flag { return encryptionFlags("opens an encrypted archive") }

// keyArguments returns the encryption flag that is set and its value, or nil if none is set.
func keyArguments(c *cli.Context) []string {
	for _, name := range []string{flagEncryptionKeyFile, flagEncryptionKeyCommand} {
		if value := c.String(name); value != "" {
			return []string{"--" + name, value}
		}
	}
	return nil
}

// readSecrets returns the encryption keys from the flags, or nil if no flag is set.
func readSecrets(c *cli.Context) (encryption.Secrets, error) {
	source := encryption.Source{File: config.InHome(c.String(flagEncryptionKeyFile)), Command: c.String(flagEncryptionKeyCommand)}
	if source.File != "" && source.Command != "" {
		return nil, usageErrorf("--%s and --%s exclude each other", flagEncryptionKeyFile, flagEncryptionKeyCommand)
	}
	return source.Read(c.Context)
}
