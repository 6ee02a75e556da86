// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
)

// onTerminal runs a command whose stdout is a terminal, and returns the terminal's output.
func onTerminal(t *testing.T, args ...string) string {
	t.Helper()
	return typeOnTerminal(t, "", args...)
}

// openTerminal returns the user's end and the command's end of a new terminal.
func openTerminal(t *testing.T) (ours, theirs *os.File) {
	t.Helper()
	ours, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ours.Close() })
	n, err := unix.IoctlGetInt(int(ours.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(ours.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	theirs, err = os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	return ours, theirs
}

// typeOnTerminal is like onTerminal. Unless typed is empty, the terminal is also stdin, with that input.
func typeOnTerminal(t *testing.T, typed string, args ...string) string {
	t.Helper()
	ours, theirs := openTerminal(t)
	var stdin io.Reader = strings.NewReader("")
	if typed != "" {
		stdin = theirs
		sure(ours.WriteString(typed))
	}
	run(t.Context(), append([]string{"hawser"}, args...), stdin, theirs, theirs, func(string) string { return "" })
	_ = theirs.Close()
	shown, _ := io.ReadAll(ours) // fails once the other end is closed
	return string(shown)
}

// Claim: stored bytes reach a terminal escaped. A child command keeps direct access to the
// terminal.
func TestTerminal_StoredBytesAreEscaped(t *testing.T) {
	c := hawsertest.StartCluster(t, 1)
	const text = "hello \x1b[2J"
	if _, err := c.Client().Agent("a").Save(t.Context(), []byte(text)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Client().Send(t.Context(), "a", []byte(text)); err != nil {
		t.Fatal(err)
	}
	at := []string{"--endpoints", c.Endpoint(0), "--timeout", "1m"}
	for _, command := range []string{"state restore a", "message wait a"} {
		if got := onTerminal(t, append(at, strings.Fields(command)...)...); got != `hello \x1b[2J` {
			t.Errorf("%s: %q", command, got)
		}
	}
	if got := onTerminal(t, append(at, "lock", "l", "--", "sh", "-c", `test -t 1 && printf '\033[1m'`)...); !strings.Contains(got, "\x1b[1m") {
		t.Errorf("the command of a lock: %q", got)
	}
}

// Claim: a command's last stderr output is recorded even if it was started from a terminal, and the
// command still sees a terminal.
func TestTerminal_StderrIsRecorded(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	at := []string{"--endpoints", c.Endpoint(0), "--timeout", "1m"}
	const script = `test -t 2 && echo no key at a $0 >&2; exit 77`
	if got := onTerminal(t, append(at, "agent", "run", "a", "--ttl", "1m", "--restart", "on-failure", "--", "sh", "-c", script, "terminal")...); !strings.Contains(got, "terminal\r\n") {
		t.Errorf("the terminal shows %q", got)
	}
	if got := command(t, nil, append(at, "agent", "decisions", "a")...); !strings.Contains(got.Stdout, "last words: no key at a terminal") {
		t.Errorf("decisions: %+v", got)
	}
}

// Claim: a command asks before it reopens finished work, only on a terminal and without --yes.
func TestTerminal_AsksBeforeWorkReopens(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	at := []string{"--endpoints", c.Endpoint(0), "--timeout", "1m"}
	agent, file := c.Client().Agent("a"), filepath.Join(t.TempDir(), "archive")
	first := sure(agent.Save(t.Context(), []byte("open")))
	onTerminal(t, append(at, "snapshot", "save", file)...)
	onTerminal(t, append(at, "cut", "create", "before", "a")...)
	for _, line := range []string{fmt.Sprint("state rollback a ", first.Number), "cut rollback before", "snapshot restore --agent a " + file} {
		for _, want := range []struct {
			typed, flag string
			asks, acts  bool
		}{
			{typed: "no\n", asks: true},
			{typed: "yes\n", asks: true, acts: true},
			{typed: "no\n", flag: " --yes", acts: true},
			{typed: "no\n", flag: " --dry-run"},
			{acts: true},
		} {
			sure(agent.Save(t.Context(), []byte("done"), client.Overwrite(), client.Force(), client.Finish()))
			shown := typeOnTerminal(t, want.typed, append(at, strings.Fields(line+want.flag)...)...)
			before, _, asks := strings.Cut(shown, "Type yes")
			acts := sure(agent.ShowVersion(t.Context(), 0)).SHA256 == first.SHA256
			if asks != want.asks || acts != want.acts {
				t.Errorf("%s: asks %t and acts %t, want %+v: %s", line, asks, acts, want, shown)
			}
			if !strings.Contains(before, "warning: a: it has finished") {
				t.Errorf("%s prints %q, want the warning first", line, shown)
			}
		}
	}
}
