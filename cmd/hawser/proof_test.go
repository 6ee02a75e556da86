// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"flag"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

// Claim: the token on the first line of stdin may be surrounded by the characters that shells and
// editors add.
func TestProof_OfStdin(t *testing.T) {
	for _, line := range []string{"abc\n", "\ufeffabc\r\n", "\"abc\" \r\n"} {
		set := flag.NewFlagSet("", flag.ContinueOnError)
		set.String(flagTokenFile, "-", "")
		if got, err := proofOf(cli.NewContext(&cli.App{Reader: strings.NewReader(line + "a state")}, set, nil)); got.token != "abc" || err != nil {
			t.Errorf("%q is read as %q, %v", line, got.token, err)
		}
	}
}
