// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !windows

package main

import (
	"os"
	"os/exec"
	"syscall"

	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// grouped has a command start in a process group of its own, by which all that it has
// started can be told to end. Not below a terminal: only the group that the shell has put
// there may read from it and hears Ctrl-C and Ctrl-Z, and a pager after this process is
// in it too.
func grouped() *syscall.SysProcAttr {
	terminal, err := os.Open("/dev/tty")
	if err == nil {
		_ = terminal.Close() // nothing was written
	}
	return &syscall.SysProcAttr{Setpgid: err != nil}
}

func terminate(child *exec.Cmd) { send(child, syscall.SIGTERM) }

func kill(child *exec.Cmd) { send(child, syscall.SIGKILL) }

// send sends a signal to a command and its group. They may just have ended.
func send(child *exec.Cmd, s syscall.Signal) {
	if child.SysProcAttr.Setpgid {
		_ = syscall.Kill(-child.Process.Pid, s)
		return
	}
	_ = child.Process.Signal(s)
}

// remains reports whether anything runs in a command's group. What has ended does not
// count, though it keeps the group in being until somebody waits for it: in many a
// container nobody ever does.
func remains(child *exec.Cmd) bool {
	group := child.Process.Pid
	if !child.SysProcAttr.Setpgid || syscall.Kill(-group, 0) != nil {
		return false
	}
	found := false
	for p := range procfs.Processes() {
		found = true
		if p.Group == group && p.Runs() {
			return true
		}
	}
	return !found // not Linux
}

// exitCodeOf is a command's exit code as shells tell it.
func exitCodeOf(exit *exec.ExitError) int {
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return exit.ExitCode()
}
