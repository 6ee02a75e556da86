// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hawserdb/hawser/internal/storage/atomicfile"
)

// WriteFile atomically replaces the file at path with data, following symbolic links. Readers see
// either the old or the complete new content, even after a power failure. A new file has mode 0600,
// and an existing file keeps its mode. A file that cannot be replaced is written in place. That
// applies to a mount point, as in containers, and to a file in a read-only directory.
func WriteFile(path string, data []byte) error {
	mode := os.FileMode(0o600)
	info, err := os.Stat(path)
	exists := err == nil
	if exists {
		if !info.Mode().IsRegular() {
			return fmt.Errorf("write %s: not a regular file", path)
		}
		mode = info.Mode().Perm()
	}
	err = ReplaceFile(resolveLinks(path), data, mode)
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

// resolveLinks follows symbolic links and returns the final path, which need not exist.
func resolveLinks(path string) string {
	for range maxLinks {
		target, err := os.Readlink(path)
		if err != nil {
			return path // not a link
		}
		if !filepath.IsAbs(target) { // do not clean the path, because "link/.." is the parent of the link's target
			target = filepath.Dir(path) + string(filepath.Separator) + target
		}
		path = target
	}
	return path
}

// ReplaceFile atomically replaces the file at path with data, by renaming a temporary file.
func ReplaceFile(path string, data []byte, mode os.FileMode) (err error) {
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

// CreateFile writes a new file with mode 0600, and leaves no file behind if it fails. If the file
// already exists, the error includes the argument instead, which suggests an alternative to the
// user.
func CreateFile(path string, data []byte, instead string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w; refusing to overwrite it: %s", err, instead)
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

// PartialFile is an output file that gets its final name only when it is committed.
type PartialFile struct{ *atomicfile.Partial }

// CreatePartialFile creates a partial file with mode 0600. Unless replace is true, path must not exist.
func CreatePartialFile(path string, replace bool) (*PartialFile, error) {
	f, err := atomicfile.Create(path, func(path string) error { return CheckOutputPath(path, replace) })
	if err != nil {
		return nil, err
	}
	return &PartialFile{f}, nil
}

// CheckOutputPath returns an error if [CreatePartialFile] cannot write a file with the name path.
func CheckOutputPath(path string, replace bool) error {
	switch path {
	case "":
		return UsageErrorf("the output file name is empty")
	case "-":
		return UsageErrorf("cannot write an archive to stdout, because the archive is renamed when it is complete: specify a file (use ./- for a file named -)")
	}
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		if _, err := os.Stat(filepath.Dir(path)); err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
		return nil
	case err != nil:
		return fmt.Errorf("write %s: %w", path, err)
	case !info.Mode().IsRegular():
		return fmt.Errorf("write %s: exists and is not a regular file", path)
	case !replace:
		return WithHint(fmt.Errorf("write %s: %w", path, os.ErrExist), "use --%s to replace the file", FlagForce)
	}
	return nil
}

// WriteSecret writes a secret to a file that must not exist yet.
func WriteSecret(path, secret string) error {
	if err := CreateFile(path, []byte(secret), "use it, or choose another file"); err != nil {
		return fmt.Errorf("write the secret: %w", err)
	}
	return nil
}
