// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix && !aix && !solaris

package datadir

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// checkAccess returns an error if this user may not read and write path.
func checkAccess(path string, isDir bool) error {
	mode := uint32(unix.R_OK | unix.W_OK)
	if isDir {
		mode |= unix.X_OK
	}
	if err := unix.Access(path, mode); err != nil {
		return &os.PathError{Op: "access", Path: path, Err: err}
	}
	return nil
}

// mayChangeMode reports whether this user may change the mode of a file.
func mayChangeMode(info os.FileInfo) bool {
	s, ok := info.Sys().(*syscall.Stat_t)
	return os.Geteuid() == 0 || ok && int(s.Uid) == os.Geteuid()
}
