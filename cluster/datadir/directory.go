// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Options are the parameters of [Open].
type Options struct {
	// FS is the file system. Nil selects the operating system's.
	FS disk.FS
	// Halt is called if node.json cannot be written. It may be nil.
	Halt halt.Func
	// BallastBytes is the size of the ballast file. 0 means 64 MiB, and a negative value disables
	// the ballast.
	BallastBytes int64
	// KeepRelative uses the path as given, instead of making it absolute.
	KeepRelative bool
}

// Directory is a node's data directory, locked until Close.
type Directory struct {
	files  disk.FS
	path   string
	shared fs.FileMode
	lock   disk.File
	node   *NodeFile

	ballastBytes int64
}

// Open opens the data directory at path for the named node. If the directory is missing or
// empty, Open initialises it with a new ServerID.
//
// Errors are of type *halt.Error. The reason is Directory if the directory is in use, belongs to
// another node, is world-writable, is incomplete or was written by a newer version. The reason is
// Damaged if node.json does not match its checksum. In these cases the directory is left unchanged.
func Open(path, name string, opts Options) (*Directory, error) {
	if err := CheckNodeName(name); err != nil {
		return nil, &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	absolute, err := filepath.Abs(path)
	if err != nil {
		return nil, &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	if !opts.KeepRelative {
		path = absolute
	}
	files := disk.OrOS(opts.FS)
	shared, err := makePrivate(files, path)
	if err != nil {
		return nil, err
	}
	lock, err := lockDirectory(files, path, ", or choose another --data-dir")
	if err != nil {
		return nil, err
	}
	// The previous process may have died between renaming a file and syncing the directory. Sync
	// now, because this process acts on the files that it finds.
	if err := disk.SyncDir(files, path); err != nil {
		return nil, errors.Join(&halt.Error{Reason: halt.Directory, Where: path, Err: err}, lock.Close())
	}
	node, err := openNodeFile(files, path, name, opts.Halt)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	size := opts.BallastBytes
	if size == 0 {
		size = defaultBallastBytes
	}
	return &Directory{files: files, path: path, shared: shared, lock: lock, node: node, ballastBytes: size}, nil
}

// Path returns the directory's absolute path, unless [Options].KeepRelative is set.
func (d *Directory) Path() string { return d.path }

// FS returns the file system that contains the directory.
func (d *Directory) FS() disk.FS { return d.files }

// Shared returns the directory's mode if users other than the owner have access, and 0 otherwise.
// Some platforms set such a mode: Kubernetes gives a group access to a volume (fsGroup).
func (d *Directory) Shared() fs.FileMode { return d.shared }

// Node returns the directory's node.json.
func (d *Directory) Node() *NodeFile { return d.node }

// Require returns a *halt.Error (Damaged) if the node ever had Raft state and one of the named
// files or directories is missing. A node that has lost its vote or its log must not vote again.
// Call Require before opening Raft's files.
func (d *Directory) Require(names ...string) error {
	if !d.node.State().Started {
		return nil
	}
	for _, name := range names {
		_, err := d.files.Lstat(filepath.Join(d.path, name))
		if halt.FromSystem(err) {
			return &halt.Error{Reason: halt.Directory, Where: filepath.Join(d.path, name), Err: err}
		}
		if err != nil {
			return &halt.Error{
				Reason: halt.Damaged, Where: filepath.Join(d.path, name), Err: err,
				Hint: fmt.Sprintf("node %s has lost this file; move the data directory aside and start with an empty one, so that the node rejoins as a new member", d.node.State().Node),
			}
		}
	}
	return nil
}

// Close unlocks the directory. It may be called once.
func (d *Directory) Close() error { return d.lock.Close() }

// makePrivate creates the directory and restricts it to its owner where possible. It returns the
// mode if other users still have access, and 0 otherwise. It rejects a world-writable directory.
func makePrivate(files disk.FS, path string) (shared fs.FileMode, err error) {
	refuse := func(err error, hint string) (fs.FileMode, error) {
		return 0, &halt.Error{Reason: halt.Directory, Where: path, Err: err, Hint: hint}
	}
	if err := files.MkdirAll(path, 0o700); err != nil {
		return refuse(err, "choose another directory with --data-dir")
	}
	info, err := files.Stat(path)
	if err != nil {
		return refuse(err, "")
	}
	mode := info.Mode().Perm()
	if runtime.GOOS == "windows" || mode&0o077 == 0 {
		return 0, nil
	}
	entries, err := files.ReadDir(path)
	if err != nil {
		return refuse(err, "")
	}
	if isNew(entries) && files.Chmod(path, 0o700) == nil {
		if info, err := files.Stat(path); err == nil && info.Mode().Perm()&0o077 != 0 { // the file system ignores modes
			return mode, nil
		}
		return 0, nil
	}
	if mode&0o002 != 0 {
		return 0, worldWritableError(path, mode)
	}
	return mode, nil
}

func worldWritableError(path string, mode fs.FileMode) error {
	return &halt.Error{
		Reason: halt.Directory, Where: path, Err: fmt.Errorf("is world-writable (mode %04o)", mode),
		Hint: "run chmod 0700 on the directory, or set --data-dir to a new subdirectory; if the file system ignores modes, use a directory on another one",
	}
}

// lostAndFound exists in the root of a new ext4 volume.
const lostAndFound = "lost+found"

func isNew(entries []fs.DirEntry) bool {
	return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != lostAndFound })
}

// openNodeFile reads node.json in dir, or creates it.
func openNodeFile(files disk.FS, dir, name string, onHalt halt.Func) (*NodeFile, error) {
	f, err := readNodeFile(files, dir, name, onHalt)
	if err == nil && f.state.Node == "" {
		err = f.create(dir, name)
	}
	if err == nil {
		err = forgetReplace(files, dir)
	}
	return f, err
}

// readNodeFile reads node.json in dir. If the file is missing, it returns an empty state, or an
// error if dir contains other node data.
func readNodeFile(files disk.FS, dir, name string, onHalt halt.Func) (*NodeFile, error) {
	if err := checkNotReplacing(files, dir); err != nil {
		return nil, err
	}
	f := &NodeFile{files: files, path: filepath.Join(dir, nodeFileName), halt: onHalt}
	info, err := files.Lstat(f.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f, f.checkNoData(dir)
	case err != nil:
		return nil, &halt.Error{Reason: halt.Directory, Where: f.path, Err: err}
	case !info.Mode().IsRegular():
		return nil, &halt.Error{Reason: halt.Directory, Where: f.path, Err: fmt.Errorf("is not a regular file (%s)", info.Mode())}
	case runtime.GOOS != "windows" && info.Mode().Perm()&0o002 != 0:
		return nil, &halt.Error{
			Reason: halt.Directory, Where: f.path, Hint: "run chmod 0600 on the file",
			Err: fmt.Errorf("is world-writable (mode %04o)", info.Mode().Perm()),
		}
	}
	if f.state, err = readState(files, f.path); err != nil {
		return nil, err
	}
	if owner := NodeName(f.state.Node); owner != name {
		return nil, &halt.Error{
			Reason: halt.Directory, Where: dir,
			Err:  fmt.Errorf("belongs to node %q (%s), but this node is %q", owner, f.state.Node, name),
			Hint: fmt.Sprintf("start with --name %s, or choose another --data-dir", owner),
		}
	}
	return f, nil
}

func (f *NodeFile) checkNoData(dir string) error {
	var found []string
	for _, data := range []string{"wal", "log.db", "stable.db", "state"} {
		if _, err := f.files.Lstat(filepath.Join(dir, data)); !errors.Is(err, fs.ErrNotExist) {
			found = append(found, data)
		}
	}
	if len(found) > 0 {
		return &halt.Error{
			Reason: halt.Directory, Where: f.path,
			Err:  fmt.Errorf("is missing, but the directory contains data of an unknown node: %s", strings.Join(found, ", ")),
			Hint: "restore node.json, or start with an empty directory",
		}
	}
	return nil
}

// create writes the first node.json.
func (f *NodeFile) create(dir, name string) error {
	f.state = NewState(newNodeID(name))
	data, err := encodeState(f.state)
	if err == nil {
		err = syncParents(f.files, dir)
	}
	if err == nil {
		err = disk.WriteFile(f.files, f.path, data)
	}
	if err != nil {
		return &halt.Error{Reason: halt.Directory, Where: f.path, Err: err}
	}
	return nil
}

// syncParents syncs all ancestors of dir, because any of them may be new. Call it before writing
// node.json: once that file exists, later starts skip this step.
func syncParents(files disk.FS, dir string) error {
	parent := filepath.Dir(dir)
	// A volume may be mounted on a read-only image, which cannot be synced but has no new entries
	// either.
	err := disk.SyncDir(files, parent)
	if err != nil && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.EINVAL) && !errors.Is(err, syscall.EROFS) {
		return err
	}
	for at := parent; at != filepath.Dir(at); at = filepath.Dir(at) {
		_ = disk.SyncDir(files, filepath.Dir(at)) // ignore errors: an ancestor directory may belong to another user, or may not support syncs
	}
	return nil
}

const lockFileName = "lock"

// adviceRepeat completes the advice to stop the process that has locked a directory.
const adviceRepeat = ", and run the command again"

// lockDirectory locks the directory until the returned file is closed or the process exits. It
// writes the process ID to the file, so that other processes can name the holder in their errors.
// If another process holds the lock, the error advises stopping it, followed by moreAdvice.
func lockDirectory(files disk.FS, dir, moreAdvice string) (disk.File, error) {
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
		return nil, refuse(fmt.Errorf("the data directory is in use by %s", holder), "stop "+holder+moreAdvice)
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
