// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// Claim: a shell parses a quoted word back to the original.
func TestShellQuote(t *testing.T) {
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("no shell: ", err)
	}
	for _, word := range []string{"plain-1.0:7420,x", "", "two words", "it's", "$(reboot) `ls` \\ \"x\" ;&|<>*?~#", "größe"} {
		out, err := exec.CommandContext(t.Context(), shell, "-c", "printf %s "+config.ShellQuote(word)).Output()
		if err != nil || string(out) != word {
			t.Errorf("%q came back as %q, %v", word, out, err)
		}
	}
	if got := config.ShellQuote("127.0.0.1:7420"); got != "127.0.0.1:7420" {
		t.Errorf("quoted without need: %s", got)
	}
}

// Claim: if a port is taken, dev starts nothing and names the port.
func TestDev_PortTaken(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).Port
	if port > 65535-localcluster.MaxPlanned*10-60 {
		t.Skipf("port %d leaves no room above it", port)
	}
	got := command(t, nil, "dev", "--base-port", strconv.Itoa(port), "--data-dir", t.TempDir())
	if got.code != cmdutil.ExitFailure || !strings.Contains(got.stderr, l.Addr().String()) || !strings.Contains(got.stderr, "--base-port") {
		t.Errorf("%+v", got)
	}
}

// Claim: dev rejects a directory with a cluster of a different size, and suggests the right flag.
func TestDev_OtherNumberOfNodes(t *testing.T) {
	dir := t.TempDir()
	for _, n := range []string{"n1", "n2", "n3"} {
		if err := os.MkdirAll(filepath.Join(dir, n), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, n, "node.json"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got := command(t, nil, "dev", "--nodes", "1", "--data-dir", dir)
	if got.code != cmdutil.ExitFailure || !strings.Contains(got.stderr, "holds a cluster of 3") || !strings.Contains(got.stderr, "--nodes 3") {
		t.Errorf("%+v", got)
	}
}
