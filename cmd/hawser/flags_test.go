// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"maps"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
)

// Claim: every command with --label rejects a second value for a key.
func TestLabels_SecondValueIsRejected(t *testing.T) {
	o := operator{t, hawsertest.StartCluster(t, 1)}
	for _, name := range []string{"state save", "state versions", "message send"} {
		o.types(cmdutil.ExitUsage, "{}", name+" a --label step=1 --label step=2", `the key "step" is given twice`)
	}
}

// Claim: a label is not split at commas, and may be repeated with the same value. A trailing
// newline is dropped.
func TestLabels_KeepCommas(t *testing.T) {
	env := &cmdutil.Env{Getenv: func(string) string { return "" }}
	app := newApp(env)
	var got map[string]string
	app.Command("state").Command("save").Action = func(c *cli.Context) (err error) {
		got, err = cmdutil.LabelsFromFlag(c)
		return err
	}
	err := app.RunContext(t.Context(), []string{"hawser", "state", "save", "--label", "to=a,to=b", "--label", "to=a,to=b\r\n", "a"})
	if err != nil || !maps.Equal(got, map[string]string{"to": "a,to=b"}) {
		t.Errorf("got %q, %v", got, err)
	}
}
