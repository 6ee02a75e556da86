// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
)

// CompareState returns an error if the restored state or the hash in v does not match the saved
// state. The error describes the difference.
func CompareState(saved, restored []byte, v hawser.Version) error {
	want, got := hawser.Hash(sha256.Sum256(saved)), hawser.Hash(sha256.Sum256(restored))
	switch {
	case got != want:
		return fmt.Errorf("restored %d bytes with SHA-256 %s, saved %d bytes with %s", len(restored), got, len(saved), want)
	case !bytes.Equal(saved, restored):
		return fmt.Errorf("the bytes differ although both have the SHA-256 %s", got)
	case v.SHA256 != want:
		return fmt.Errorf("acknowledged with SHA-256 %s, saved with %s", v.SHA256, want)
	}
	return nil
}

const flagExitCode = "exit-code"

// ExitCodeFlag returns the --exit-code flag of the diff commands. See [DiffResult].
func ExitCodeFlag() cli.Flag {
	return &cli.BoolFlag{Name: flagExitCode, Usage: "exit with code 1 if there are differences"}
}

// DiffResult returns an error with exit code 1 if there are differences and --exit-code is set.
func DiffResult(c *cli.Context, differences bool) error {
	if differences && c.Bool(flagExitCode) {
		return &ExitError{Code: ExitFailure}
	}
	return nil
}
