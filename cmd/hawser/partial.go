// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hawserdb/hawser/internal/storage/atomicfile"
)

// partial is a file that gets its final name only when it is complete and durable. Until then it is
// named NAME.partial- plus some digits, in the same directory.
type partial struct {
	*os.File
	path    string
	replace bool
}

// createPartial creates a partial file with mode 0600. Unless replace is true, path must not exist.
func createPartial(path string, replace bool) (*partial, error) {
	f := &partial{path: path, replace: replace}
	if err := f.check(); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".partial-*")
	if err != nil {
		return nil, fmt.Errorf("write %s: %w", path, err)
	}
	f.File = file
	return f, nil
}

// checkOutputPath returns the error that [CreatePartialFile] would return for an unusable path.
func checkOutputPath(path string, replace bool) error {
	return (&partial{path: path, replace: replace}).check()
}

// check returns an error if the file cannot be written under its final name.
func (f *partial) check() error {
	switch f.path {
	case "":
		return usageErrorf("the name of the file to write is empty")
	case "-":
		return usageErrorf("an archive cannot be written to stdout: name a file, because the last step renames it (./- is a file called -)")
	}
	info, err := os.Lstat(f.path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		if _, err := os.Stat(filepath.Dir(f.path)); err != nil {
			return fmt.Errorf("write %s: %w", f.path, err)
		}
		return nil
	case err != nil:
		return fmt.Errorf("write %s: %w", f.path, err)
	case !info.Mode().IsRegular():
		return fmt.Errorf("write %s: it is there and not a regular file", f.path)
	case !f.replace:
		return hint(fmt.Errorf("write %s: %w", f.path, os.ErrExist), "--%s replaces it", flagForce)
	}
	return nil
}

// commit syncs and closes the file, and renames it to its final name.
func (f *partial) commit() error {
	err := f.Sync()
	if err = errors.Join(err, f.Close()); err == nil {
		err = f.check() // another process may have created the file in the meantime
	}
	if err == nil {
		err = os.Rename(f.Name(), f.path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", f.path, err), os.Remove(f.Name()))
	}
	return atomicfile.SyncDir(filepath.Dir(f.path))
}

// discard closes and removes the file.
func (f *partial) discard() error { return errors.Join(f.Close(), os.Remove(f.Name())) }
