// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consolecmd

import (
	"os/exec"
	"syscall"
)

// detach keeps the terminal's Ctrl-C from reaching cmd.
func detach(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}
