// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Inspect runs the checks of [Open] without changing anything, and checks the
// named files as [Directory.Require] does. It uses the operating system's file system, and works
// while a node runs in the directory. The state is empty if the directory is new. The second result
// is the directory's path if the directory exists, and otherwise the path of its nearest existing
// ancestor. That result is "" if it cannot be determined.
func Inspect(path, name string, files ...string) (state State, existing string, err error) {
	path, err = filepath.Abs(path)
	if err != nil {
		return State{}, "", &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	existing, info, err := nearest(path)
	if err == nil {
		err = checkAccess(existing, true)
	}
	if err != nil {
		return State{}, existing, &halt.Error{Reason: halt.Directory, Where: path, Err: err, Hint: "choose another directory with --data-dir, or give this user read and write permission"}
	}
	if existing != path {
		return State{}, existing, nil
	}
	if err := inspectMode(path, info); err != nil {
		return State{}, existing, err
	}
	node, err := readNodeFile(disk.OS, path, name, nil)
	if err != nil {
		return State{}, existing, err
	}
	d := &Directory{files: disk.OS, path: path, node: node}
	return node.state, existing, errors.Join(d.Require(files...), checkFiles(path))
}

// nearest returns path if it exists, and otherwise its nearest existing ancestor.
func nearest(path string) (string, fs.FileInfo, error) {
	for {
		info, err := disk.OS.Stat(path)
		parent := filepath.Dir(path)
		switch {
		case errors.Is(err, fs.ErrNotExist) && parent != path:
			path = parent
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
	return worldWritableError(path, mode)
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
		return &halt.Error{Reason: halt.Directory, Where: dir, Err: err, Hint: "run this command as the node's user, and make that user the owner of all files in the directory (chown -R)"}
	}
	return nil
}

// Stopped is the data directory of a stopped node, locked until Close.
type Stopped struct {
	Path  string
	State State
	lock  disk.File
}

// OpenStopped locks the data directory at path, so that its node cannot start, and reads node.json.
// It changes only the process ID in the lock file. Errors are of type *halt.Error, as for
// [Open].
func OpenStopped(files disk.FS, path string) (*Stopped, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	if err := checkNotReplacing(files, path); err != nil {
		return nil, err
	}
	state, err := readState(files, filepath.Join(path, nodeFileName))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, &halt.Error{
			Reason: halt.Directory, Where: path, Err: fmt.Errorf("is not a node's data directory: %s not found", nodeFileName),
			Hint: wrongPathHint(files, path),
		}
	}
	if err != nil {
		return nil, err
	}
	lock, err := lockDirectory(files, path, adviceRepeat)
	if err != nil && !errors.Is(err, syscall.EROFS) { // a read-only disk needs no lock, because no node can run on it
		return nil, err
	}
	return &Stopped{Path: path, State: state, lock: lock}, nil
}

// maxSuggestedPaths is the max number of data directories that wrongPathHint lists.
const maxSuggestedPaths = 5

// wrongPathHint returns the advice for a path that is not a data directory. The advice names the data
// directories directly below and above the path, because the user probably meant one of them.
func wrongPathHint(files disk.FS, path string) string {
	const advice = "specify the directory that the node was started with"
	entries, err := files.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "the path does not exist; " + advice
	}
	var found []string
	check := func(dir string) {
		if _, err := files.Stat(filepath.Join(dir, nodeFileName)); err == nil {
			found = append(found, dir)
		}
	}
	check(filepath.Dir(path))
	for _, entry := range entries {
		if len(found) < maxSuggestedPaths {
			check(filepath.Join(path, entry.Name()))
		}
	}
	if len(found) == 0 {
		return advice
	}
	return advice + ", such as " + strings.Join(found, " or ")
}

// Close unlocks the directory.
func (s *Stopped) Close() error {
	if s.lock == nil {
		return nil
	}
	return s.lock.Close()
}

// Successor is a new data directory for the first node of a cluster that replaces another cluster.
// It has no node.json until [Successor.Finish], so no node can start from a partial directory.
type Successor struct {
	Path string
	// State is the node's new identity. Its cluster ID and generation are greater than those of the
	// old cluster.
	State State
	files disk.FS
	lock  disk.File
}

// CreateSuccessor creates a data directory for the named node at path, which must be empty or not
// exist. before is the newest state of the replaced cluster, and generation is the generation which
// that cluster has reached. Errors are of type *halt.Error.
func CreateSuccessor(files disk.FS, path, name string, before State, generation uint64) (*Successor, error) {
	refuse := func(err error, hint string) (*Successor, error) {
		return nil, &halt.Error{Reason: halt.Directory, Where: path, Err: err, Hint: hint}
	}
	if err := CheckNodeName(name); err != nil {
		return refuse(err, "")
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return refuse(err, "")
	}
	now := time.Now()
	floor := before.ClusterID
	if promised := before.MaxPromised(); promised.Compare(floor) > 0 {
		floor = promised
	}
	id, err := NewClusterID(now, floor, before.ClusterID.HasSafeDefaults())
	if err != nil {
		return refuse(err, "")
	}
	if _, err := makePrivate(files, path); err != nil {
		return nil, err
	}
	entries, err := files.ReadDir(path)
	if err != nil {
		return refuse(err, "")
	}
	if !isNew(entries) {
		return refuse(errors.New("is not empty"), "specify a new directory")
	}
	lock, err := lockDirectory(files, path, adviceRepeat)
	if err != nil {
		return nil, err
	}
	return &Successor{Path: path, files: files, lock: lock, State: State{
		Format: format, Node: newNodeID(name), ClusterID: id, Started: true,
		Generation: max(generation+1, uint64(max(now.Unix(), 1))),
	}}, nil
}

// Finish durably writes node.json and unlocks the directory, so that the node can start from it.
func (s *Successor) Finish() error {
	data, err := encodeState(s.State)
	if err == nil {
		err = syncParents(s.files, s.Path)
	}
	if err == nil {
		err = disk.WriteFile(s.files, filepath.Join(s.Path, nodeFileName), data)
	}
	if err != nil {
		return errors.Join(&halt.Error{Reason: halt.Directory, Where: s.Path, Err: err}, s.Discard())
	}
	return s.lock.Close()
}

// Discard removes the directory's contents, but not the directory itself.
func (s *Successor) Discard() error {
	errs := []error{s.lock.Close()}
	entries, err := s.files.ReadDir(s.Path)
	errs = append(errs, err)
	for _, entry := range entries {
		if entry.Name() != lostAndFound {
			errs = append(errs, s.files.RemoveAll(filepath.Join(s.Path, entry.Name())))
		}
	}
	return errors.Join(errs...)
}
