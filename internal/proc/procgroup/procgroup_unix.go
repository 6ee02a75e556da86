// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package procgroup

import (
	"os/exec"
	"syscall"

	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// Attr returns attributes that start a command in its own process group. One signal then reaches
// all descendants of the command, and signals from the terminal reach none of them.
func Attr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// Of returns the process group of a started command if it has its own, and otherwise its process.
func Of(cmd *exec.Cmd) Target {
	return Target{process: cmd.Process, group: cmd.SysProcAttr != nil && cmd.SysProcAttr.Setpgid}
}

// Terminate sends SIGTERM.
func (t Target) Terminate() { t.signal(syscall.SIGTERM) }

// Continue sends SIGCONT, which lets a stopped process handle an earlier SIGTERM.
func (t Target) Continue() { t.signal(syscall.SIGCONT) }

// Kill sends SIGKILL.
func (t Target) Kill() { t.signal(syscall.SIGKILL) }

func (t Target) signal(s syscall.Signal) {
	if t.group {
		_ = syscall.Kill(-t.process.Pid, s)
		return
	}
	_ = t.process.Signal(s)
}

// GroupAlive reports whether t is a process group that contains a running process. It ignores
// zombies, because in many containers no process ever reaps them.
func (t Target) GroupAlive() bool {
	if !t.group || syscall.Kill(-t.process.Pid, 0) != nil {
		return false
	}
	found := false
	for p := range procfs.Processes() {
		found = true
		if p.Group == t.process.Pid && p.Runs() {
			return true
		}
	}
	return !found // without /proc, zombies cannot be recognized
}
