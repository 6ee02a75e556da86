// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !windows

package cmdutil

import (
	"fmt"
	"os"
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
