// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// asUser returns the arguments with which setpriv runs a command as the given user.
func asUser(uid int, command ...string) []string {
	return append([]string{fmt.Sprint("--reuid=", uid), fmt.Sprint("--regid=", uid), "--clear-groups"}, command...)
}

// publicProgram returns a copy of the program, in a directory that every user can write.
func publicProgram(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "hawser-users-") //nolint:usetesting // other users need access to the directory, which t.TempDir would not give them
	cmdtest.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	built, err := os.ReadFile(cmdtest.Program(t))
	cmdtest.NoError(t, err)
	bin := filepath.Join(dir, "hawser")
	cmdtest.NoError(t, errors.Join(os.WriteFile(bin, built, 0o700), os.Chmod(bin, 0o755), os.Chmod(dir, 0o777)))
	return bin
}

// Claim: dev serves its user and root without any setting. Another user gets the cause and the flag on
// every TCP port, unless --all-users or its variable is set.
func TestDev_ServesItsUserAndRoot(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("NOT TESTED: only root can run programs as other users")
	}
	const owner, other = 61001, 61002 // unused IDs
	bin := publicProgram(t)           // before t.Parallel, because a concurrent fork would keep the file open for writing
	t.Parallel()
	dir := filepath.Dir(bin)
	for _, test := range []struct {
		flags, env []string
		isOpen     bool
	}{
		{},
		{flags: []string{"--all-users"}, isOpen: true},
		{env: []string{"HAWSER_ALL_USERS=true"}, isOpen: true},
	} {
		base := freeBase(t, 1)
		dev, err := localcluster.Start(localcluster.Command{
			Path: "setpriv", Args: append(asUser(owner, bin, "dev", "--base-port", fmt.Sprint(base)), test.flags...),
			Log: filepath.Join(t.TempDir(), "log"), Env: append(test.env, "TMPDIR="+dir),
		})
		cmdtest.NoError(t, err)
		t.Cleanup(func() { _ = dev.Kill() })
		waitLog(t, dev, "Ctrl-C stops the cluster.")
		run := func(uid int, stdin string, command ...string) string {
			env := []string{"HOME=" + dir, "XDG_CONFIG_HOME=" + dir, fmt.Sprint("HAWSER_ENDPOINTS=127.0.0.1:", base)}
			got := cmdtest.ExecuteIn(t, dir, "setpriv", stdin, env, asUser(uid, command...)...)
			return got.Stdout + got.Stderr
		}
		get := func(uid, port int, path string) string {
			return run(uid, "", "bash", "-c", fmt.Sprintf(`exec 3<>/dev/tcp/127.0.0.1/%d; cat >&3 <<<$'GET %s HTTP/1.0\r\nHost: 127.0.0.1\r\n\r'; cat <&3`, port, path))
		}
		run(owner, "a private conversation", bin, "state", "save", "chat")
		for _, uid := range []int{owner, 0, other} {
			want := "a private conversation"
			if uid == other && !test.isOpen {
				want = "you are user 61002"
			}
			for _, got := range []string{run(uid, "", bin, "state", "get", "chat"), get(uid, base+60, "/v1/state/chat")} {
				if !strings.Contains(got, want) {
					t.Errorf("%+v: user %d got %q, want %q", test, uid, got, want)
				}
			}
		}
		if !test.isOpen {
			for _, got := range []string{get(other, base+60, "/metrics"), get(other, base+60, "/"), get(other, base+1, "/"), get(other, base+2, "/")} {
				if !strings.Contains(got, "hawser dev --all-users") {
					t.Errorf("got %q, want a refusal that names the flag", got)
				}
			}
		}
		cmdtest.NoError(t, dev.Signal(os.Interrupt))
		waitExit(t, dev)
	}
}
