// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package subprocess

import (
	"os/exec"
	"syscall"
)

// groupAttr returns nil, because Windows has no process groups that can be signaled.
func groupAttr() *syscall.SysProcAttr { return nil }

func terminate(child *exec.Cmd) { kill(child) } // Windows has no graceful equivalent

func kill(child *exec.Cmd) { _ = child.Process.Kill() } // the process may have just exited

func groupAlive(*exec.Cmd) bool { return false }

func exitCodeOf(exit *exec.ExitError) int { return exit.ExitCode() }
