// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package recovery

import (
	"io/fs"
	"os"
	"syscall"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// chownLike recursively changes the owner of path to the owner of like. It does nothing unless the
// process runs as root, because only root can create files for another user.
func chownLike(files disk.FS, path, like string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	info, err := files.Stat(like)
	if err != nil {
		return err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok || owner.Uid == 0 && owner.Gid == 0 {
		return nil
	}
	return disk.Walk(files, path, func(path string, _ fs.DirEntry) error {
		return os.Lchown(path, int(owner.Uid), int(owner.Gid)) //nolint:forbidigo // only real files have an owner
	})
}
