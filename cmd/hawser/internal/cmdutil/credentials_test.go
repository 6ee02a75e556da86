// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"flag"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/internal/config/settingtest"
)

// Claim: a token on stdin is accepted even if a shell or an editor has added whitespace or similar
// characters around it.
func TestCredentials_FromStdin(t *testing.T) {
	for _, line := range []string{"abc\n", "\ufeffabc\r\n", "\"abc\" \r\n"} {
		set := flag.NewFlagSet("", flag.ContinueOnError)
		set.String(FlagTokenFile, "-", "")
		if got, err := ReadCredentials(cli.NewContext(&cli.App{Reader: strings.NewReader(line + "a state")}, set, nil)); got.token != "abc" || err != nil {
			t.Errorf("%q is read as %q, %v", line, got.token, err)
		}
	}
}

// Claim: the token on stdin may follow comments, in every encoding.
func TestCredentials_StdinForms(t *testing.T) {
	t.Parallel()
	for i, data := range settingtest.Encodings("# CI\r\n\"hwt_a\" # new\r\n") {
		app := &cli.App{Reader: strings.NewReader(string(data)), Flags: []cli.Flag{&cli.StringFlag{Name: FlagTokenFile, Value: "-"}}}
		app.Action = func(c *cli.Context) error {
			got, err := ReadCredentials(c)
			if got.token != "hwt_a" {
				t.Errorf("encoding %d: token %q", i, got.token)
			}
			return err
		}
		if err := app.Run([]string{"hawser"}); err != nil {
			t.Error(err)
		}
	}
}
