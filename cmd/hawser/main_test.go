// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// rewrite makes the golden tests update their files. Review the diff before you commit it.
var rewrite = flag.Bool("rewrite", false, "write the golden files instead of comparing")

func TestMain(m *testing.M) {
	if os.Getenv(envCrew) != "" {
		os.Exit(recovery.ExitCode(runCrew()))
	}
	cli.HelpFlag = sharedFlag{cli.HelpFlag.(*cli.BoolFlag)}
	os.Exit(cmdtest.Main(m))
}

// sharedFlag is a flag that concurrent command lines can share. cli adds its global HelpFlag to every
// command and writes to it while parsing, and the tests run many command lines in one process.
type sharedFlag struct{ *cli.BoolFlag }

// Apply registers a copy of the flag.
func (f sharedFlag) Apply(set *flag.FlagSet) error {
	own := *f.BoolFlag
	return own.Apply(set)
}

// command runs one command line in this process, with the given environment and empty stdin.
func command(t *testing.T, env map[string]string, args ...string) cmdtest.Result {
	t.Helper()
	return commandReading(t, "", env, args...)
}

// commandReading is like command with the given stdin.
func commandReading(t *testing.T, stdin string, env map[string]string, args ...string) cmdtest.Result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code := run(t.Context(), append([]string{"hawser"}, args...), strings.NewReader(stdin), &stdout, &stderr, func(k string) string { return env[k] })
	return cmdtest.Result{Code: code, Stdout: stdout.String(), Stderr: stderr.String()}
}

// golden compares text with a file of testdata.
func golden(t *testing.T, name, text string) {
	t.Helper()
	path := "testdata/" + name
	if *rewrite {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v; run go test ./cmd/hawser -rewrite", err)
	}
	if text != string(want) {
		t.Errorf("%s differs; run go test ./cmd/hawser -rewrite and look at the diff. Now:\n%s", path, text)
	}
}
