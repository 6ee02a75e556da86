// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// writeFile atomically replaces the file at path with data, following symbolic links. Readers see
// either the old or the complete new content, even after a power failure. A new file has mode 0600,
// and an existing file keeps its mode. A file that cannot be replaced is written in place. That
// applies to a mount point, as in containers, and to a file in a read-only directory.
func writeFile(path string, data []byte) error {
	mode := os.FileMode(0o600)
	info, err := os.Stat(path)
	exists := err == nil
	if exists {
		if !info.Mode().IsRegular() {
			return fmt.Errorf("write %s: it is not a regular file", path)
		}
		mode = info.Mode().Perm()
	}
	err = replaceFile(behindLinks(path), data, mode)
	if exists && (errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission)) {
		err = writeInPlace(path, data)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// maxLinks is the maximum number of symbolic links to follow, as in Linux.
const maxLinks = 40

// behindLinks follows symbolic links and returns the final path, which need not exist.
func behindLinks(path string) string {
	for range maxLinks {
		target, err := os.Readlink(path)
		if err != nil {
			return path // not a link
		}
		if !filepath.IsAbs(target) { // not cleaned: "link/.." is the parent of the link's target
			target = filepath.Dir(path) + string(filepath.Separator) + target
		}
		path = target
	}
	return path
}

func replaceFile(path string, data []byte, mode os.FileMode) (err error) {
	tmp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".tmp-*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, tmp.Close(), os.Remove(tmp.Name()))
		}
	}()
	if _, err := tmp.Write(data); err != nil {
		return err
	}
	if err := errors.Join(tmp.Chmod(mode), tmp.Sync()); err != nil {
		return err
	}
	if err := tmp.Close(); err != nil {
		return err
	}
	return os.Rename(tmp.Name(), path)
}

func writeInPlace(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// createFile writes a new file with mode 0600, and leaves no file behind if it fails. If the file
// exists, the error includes the advice in instead.
func createFile(path string, data []byte, instead string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w; it is never overwritten: %s", err, instead)
	}
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
