// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !windows

package foldercmd

import (
	"errors"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"github.com/hawserdb/hawser/internal/app/folder"
	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// startDetached starts cmd in a new session, and returns the started command. The descriptors that
// this process has inherited are not passed on, because a reader of such a pipe would wait for the
// node to exit.
func startDetached(cmd *exec.Cmd) (*exec.Cmd, error) {
	entries, _ := os.ReadDir("/dev/fd") // best effort: a sandbox may lack the directory
	for _, entry := range entries {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd > syscall.Stderr {
			syscall.CloseOnExec(fd)
		}
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd, cmd.Start()
}

// restrictToOwner removes the access of other users from a folder. It rejects a read-only folder,
// also for root.
func restrictToOwner(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case info.Mode()&0o200 == 0:
		return folder.Invalidf("the folder %s is read-only; make it writable, or use another folder", path)
	case info.Mode()&0o077 != 0:
		return os.Chmod(path, info.Mode()&^0o077)
	}
	return nil
}

// hasExited reports whether the process has certainly exited.
func hasExited(pid int) bool {
	if p, found := procfs.FindProcess(pid); found && !p.Runs() { // a container may have no process that reaps zombies
		return true
	}
	return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH)
}
