// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !windows

package subprocess

import (
	"os"
	"os/exec"
	"syscall"

	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// groupAttr returns attributes that start a command in its own process group, so that one signal
// reaches all its descendants. If there is a controlling terminal, the command stays in hawser's
// group. Only the foreground group can read from the terminal and receive Ctrl-C and Ctrl-Z, and
// that group may also contain a pager.
func groupAttr() *syscall.SysProcAttr {
	terminal, err := os.Open("/dev/tty")
	if err == nil {
		_ = terminal.Close() // nothing was written
	}
	return &syscall.SysProcAttr{Setpgid: err != nil}
}

func terminate(child *exec.Cmd) { signalGroup(child, syscall.SIGTERM) }

func kill(child *exec.Cmd) { signalGroup(child, syscall.SIGKILL) }

// signalGroup sends a signal to a command and its group. It ignores errors, because the processes may have
// just exited.
func signalGroup(child *exec.Cmd, s syscall.Signal) {
	if child.SysProcAttr.Setpgid {
		_ = syscall.Kill(-child.Process.Pid, s)
		return
	}
	_ = child.Process.Signal(s)
}

// groupAlive reports whether a process in the command's group is still running. It ignores zombies.
// A zombie stays in the group until it is reaped, and in many containers no process ever reaps it.
func groupAlive(child *exec.Cmd) bool {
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
	return !found // no process table: not Linux
}

// exitCodeOf returns the exit code as a shell reports it: 128+n for signal n.
func exitCodeOf(exit *exec.ExitError) int {
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return exit.ExitCode()
}
