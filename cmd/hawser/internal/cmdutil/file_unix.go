// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !windows

package cmdutil

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// KeepOwner copies the owner and mode from the file that f replaces.
func (f *PartialFile) KeepOwner() error {
	info, err := os.Stat(f.Path())
	if err != nil {
		return err
	}
	if was, ok := info.Sys().(*syscall.Stat_t); ok {
		if err := f.Chown(int(was.Uid), int(was.Gid)); err != nil {
			return fmt.Errorf("cannot preserve the owner of %s: run this command as the file's owner or as root: %w", f.Path(), err)
		}
	}
	return f.Chmod(info.Mode().Perm())
}

// UseDirectoryOwner gives f to the owner of its directory if the process runs as root. It does nothing
// if all users can write to the directory, because the owner then need not be the user of the files.
func (f *PartialFile) UseDirectoryOwner() {
	info, err := os.Stat(filepath.Dir(f.Path()))
	if err != nil || os.Geteuid() != 0 || info.Mode().Perm()&0o002 != 0 {
		return
	}
	if dir, ok := info.Sys().(*syscall.Stat_t); ok {
		_ = f.Chown(int(dir.Uid), int(dir.Gid)) // the backup is valid on a file system that rejects this too
	}
}
