// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Stopped is the data directory of a stopped node, locked until Close.
type Stopped struct {
	Path  string
	State State
	lock  disk.File
}

// OpenStopped locks the data directory at path, so that its node cannot start, and reads node.json.
// It changes only the process ID in the lock file. Errors are of type *halt.Error, as for
// [OpenDirectory].
func OpenStopped(files disk.FS, path string) (*Stopped, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	state, err := readState(files, filepath.Join(path, nodeFileName))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, &halt.Error{
			Reason: halt.Directory, Where: path, Err: fmt.Errorf("it is no data directory of a node: there is no %s", nodeFileName),
			Hint: "name the directory that the node was started with",
		}
	}
	if err != nil {
		return nil, err
	}
	lock, err := lockDirectory(files, path)
	if err != nil && !errors.Is(err, syscall.EROFS) { // no node can run on a read-only disk
		return nil, err
	}
	return &Stopped{Path: path, State: state, lock: lock}, nil
}

// Close unlocks the directory.
func (s *Stopped) Close() error {
	if s.lock == nil {
		return nil
	}
	return s.lock.Close()
}
