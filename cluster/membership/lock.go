// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const lockFileName = "lock"

// lockDirectory locks the directory until the returned file is closed or the process exits. It
// writes the process ID to the file, so that other processes can name the holder in their errors.
func lockDirectory(files disk.FS, dir string) (disk.File, error) {
	path := filepath.Join(dir, lockFileName)
	refuse := func(err error, hint string) error {
		return &halt.Error{Reason: halt.Directory, Where: path, Err: err, Hint: hint}
	}
	f, err := files.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, refuse(err, "")
	}
	if err := f.Lock(); errors.Is(err, disk.ErrLocked) {
		holder := "another process"
		if pid := lockHolder(f); pid > 0 {
			holder = fmt.Sprintf("process %d", pid)
		}
		_ = f.Close()
		return nil, refuse(fmt.Errorf("the data directory is in use by %s", holder),
			fmt.Sprintf("stop %s, or name another --data-dir", holder))
	} else if err != nil {
		_ = f.Close()
		return nil, refuse(err, "")
	}
	if err := writeHolder(f); err != nil {
		_ = f.Close()
		return nil, refuse(err, "")
	}
	return f, nil
}

func lockHolder(f disk.File) int {
	data, err := io.ReadAll(io.LimitReader(io.NewSectionReader(f, 0, 32), 32))
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(data)))
	if err != nil {
		return 0
	}
	return pid
}

func writeHolder(f disk.File) error {
	if err := f.Truncate(0); err != nil {
		return err
	}
	_, err := f.WriteAt(fmt.Appendf(nil, "%d\n", os.Getpid()), 0)
	return err
}

// InUse reports whether the last process that opened the data directory is still running. It does
// not take the lock, because that would make a concurrently starting node fail.
func InUse(dir string) bool {
	f, err := disk.Open(disk.OS, filepath.Join(dir, lockFileName))
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	pid := lockHolder(f)
	if pid <= 0 {
		return false
	}
	process, err := os.FindProcess(pid)
	if err != nil {
		return false
	}
	defer func() { _ = process.Release() }()
	err = process.Signal(syscall.Signal(0))
	return err == nil || !errors.Is(err, os.ErrProcessDone) && !errors.Is(err, syscall.ESRCH)
}
