// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package procgroup

import (
	"os/exec"
	"syscall"
)

// Attr returns nil, because this system has no process groups that can be signaled.
func Attr() *syscall.SysProcAttr { return nil }

// Of returns the process of a started command.
func Of(cmd *exec.Cmd) Target { return Single(cmd.Process) }

// Terminate kills the process, because this system has no signal for a graceful exit.
func (t Target) Terminate() { t.Kill() }

// Continue does nothing.
func (Target) Continue() {}

// Kill kills the process.
func (t Target) Kill() { _ = t.process.Kill() }

// GroupAlive always returns false.
func (Target) GroupAlive() bool { return false }
