// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// InspectDirectory runs the checks of [OpenDirectory], and those of [Directory.Require] for files,
// without changing anything. It uses the operating system's file system, and works while a node
// runs in the directory. The state is empty if the directory is new. The second result is the
// directory itself if it exists, otherwise its nearest existing ancestor, or "" if that cannot be
// determined.
func InspectDirectory(path, name string, files ...string) (state State, there string, err error) {
	path, err = filepath.Abs(path)
	if err != nil {
		return State{}, "", &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	there, info, err := nearest(path)
	if err == nil {
		err = checkAccess(there, true)
	}
	if err != nil {
		return State{}, there, &halt.Error{Reason: halt.Directory, Where: path, Err: err, Hint: "name another with --data-dir, or give this user the right to read and write there"}
	}
	if there != path {
		return State{}, there, nil
	}
	if err := inspectMode(path, info); err != nil {
		return State{}, there, err
	}
	node, err := readNodeFile(disk.OS, path, name, nil)
	if err != nil {
		return State{}, there, err
	}
	d := &Directory{files: disk.OS, path: path, node: node}
	return node.state, there, errors.Join(d.Require(files...), checkFiles(path))
}

// nearest returns path if it exists, and otherwise its nearest existing ancestor.
func nearest(path string) (string, fs.FileInfo, error) {
	for {
		info, err := disk.OS.Stat(path)
		above := filepath.Dir(path)
		switch {
		case errors.Is(err, fs.ErrNotExist) && above != path:
			path = above
		case err != nil:
			return "", nil, err
		case !info.IsDir():
			return "", nil, fmt.Errorf("%s is not a directory", path)
		default:
			return path, info, nil
		}
	}
}

// inspectMode returns the error that makePrivate would return for the directory's mode.
func inspectMode(path string, info fs.FileInfo) error {
	mode := info.Mode().Perm()
	if runtime.GOOS == "windows" || mode&0o002 == 0 {
		return nil
	}
	entries, err := disk.OS.ReadDir(path)
	if err != nil {
		return &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	if isNew(entries) && mayChangeMode(info) {
		return nil
	}
	return openToAll(path, mode)
}

// checkFiles returns an error for the first file in a data directory that the current user cannot
// access, as happens after a start as root. It tolerates files that disappear during the walk.
func checkFiles(dir string) error {
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error { //nolint:forbidigo // permissions exist only on the real file system
		if entry != nil && entry.Name() == lostAndFound {
			return fs.SkipDir
		}
		if err == nil {
			err = checkAccess(path, entry.IsDir())
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		return &halt.Error{Reason: halt.Directory, Where: dir, Err: err, Hint: "run this as the user of the node, and give that user all files there (chown -R)"}
	}
	return nil
}
