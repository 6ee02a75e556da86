// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package atomicfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// PartialInfix separates the final name from the random digits in the name of a [Partial] file.
const PartialInfix = ".partial-"

// Partial is a temporary file that gets its final name only when it is complete and durable. The
// caller must call either Commit or Discard.
type Partial struct {
	*os.File
	path  string
	check func(path string) error
}

// Create creates a temporary file with mode 0600 in the directory of path. The check function
// returns an error if path must not be written, for example because it exists. Create calls check
// first, and Commit calls it again because another process may have created the file since.
func Create(path string, check func(path string) error) (*Partial, error) {
	if err := check(path); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+PartialInfix+"*")
	if err != nil {
		return nil, fmt.Errorf("write %s: %w", path, err)
	}
	return &Partial{File: f, path: path, check: check}, nil
}

// Path returns the final name of the file.
func (f *Partial) Path() string { return f.path }

// Commit syncs and closes the file, and renames it to its final name. It removes the file if one of
// these steps fails.
func (f *Partial) Commit() error {
	err := f.Sync()
	if err = errors.Join(err, f.Close()); err == nil {
		err = f.check(f.path)
	}
	if err == nil {
		err = os.Rename(f.Name(), f.path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", f.path, err), os.Remove(f.Name()))
	}
	return SyncDir(filepath.Dir(f.path))
}

// Discard closes and removes the file.
func (f *Partial) Discard() error { return errors.Join(f.Close(), os.Remove(f.Name())) }
