// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simdisk

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// OpenFile implements disk.FS.
func (b *boot) OpenFile(name string, flag int, perm fs.FileMode) (disk.File, error) {
	f := &file{boot: b, path: name, mayWrite: flag&(os.O_WRONLY|os.O_RDWR) != 0}
	call, op := b.access, "open"
	if flag&(os.O_CREATE|os.O_TRUNC) != 0 {
		call, op = b.change, "create"
	}
	err := call(op, name, func() error {
		at, err := b.tree.find(name)
		if err != nil {
			return err
		}
		switch f.inode = at.inode(); {
		case flag&os.O_APPEND != 0:
			return errors.ErrUnsupported
		case f.inode == nil && flag&os.O_CREATE == 0:
			return syscall.ENOENT
		case f.inode == nil:
			f.inode = newInode(perm)
			b.tree.rename(edit{at, f.inode})
		case flag&os.O_EXCL != 0:
			return syscall.EEXIST
		case f.inode.mode.IsDir() && f.mayWrite:
			return syscall.EISDIR
		case flag&os.O_TRUNC != 0:
			return f.resizeLocked(0)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// OpenInside implements disk.FS.
func (b *boot) OpenInside(dir, name string, flag int, perm fs.FileMode) (disk.File, error) {
	if !filepath.IsLocal(name) {
		return nil, &fs.PathError{Op: "openat", Path: name, Err: fs.ErrInvalid}
	}
	return b.OpenFile(filepath.Join(dir, name), flag, perm)
}

// at returns a function that calls do with the directory entry of path, which must exist.
func (b *boot) at(path string, do func(dirent) error) func() error {
	return func() error {
		at, err := b.tree.existing(path)
		if err != nil {
			return err
		}
		return do(at)
	}
}

// Stat implements disk.FS.
func (b *boot) Stat(name string) (found vfs.FileInfo, err error) {
	err = b.access("stat", name, b.at(name, func(at dirent) error {
		found = describe(at.name, at.inode())
		return nil
	}))
	return found, err
}

// Lstat implements disk.FS.
func (b *boot) Lstat(name string) (fs.FileInfo, error) { return b.Stat(name) }

// ReadDir implements disk.FS.
func (b *boot) ReadDir(name string) (entries []fs.DirEntry, err error) {
	err = b.access("open", name, b.at(name, func(at dirent) error {
		dir := at.inode()
		if !dir.mode.IsDir() {
			return syscall.ENOTDIR
		}
		for _, name := range slices.Sorted(maps.Keys(dir.names)) {
			entries = append(entries, fs.FileInfoToDirEntry(describe(name, dir.names[name])))
		}
		return nil
	}))
	return entries, err
}

// Chmod implements disk.FS.
func (b *boot) Chmod(name string, mode fs.FileMode) error {
	return b.change("chmod", name, b.at(name, func(at dirent) error {
		at.inode().mode = at.inode().mode.Type() | mode.Perm()
		return nil
	}))
}

// MkdirAll implements disk.FS. Creating each directory counts as a separate disk change.
func (b *boot) MkdirAll(dir string, perm fs.FileMode) error {
	dir = filepath.Clean(dir)
	if info, err := b.Stat(dir); err == nil && info.IsDir() {
		return nil
	}
	if err := b.MkdirAll(filepath.Dir(dir), perm); err != nil {
		return err
	}
	return b.change("mkdir", dir, func() error {
		at, err := b.tree.find(dir)
		switch {
		case err != nil:
			return err
		case at.inode() == nil:
			b.tree.rename(edit{at, newInode(fs.ModeDir | perm)})
		case !at.inode().mode.IsDir():
			return syscall.ENOTDIR
		}
		return nil
	})
}

// Remove implements disk.FS.
func (b *boot) Remove(name string) error {
	return b.change("remove", name, b.at(name, func(at dirent) error {
		if len(at.inode().names) > 0 || at.dir == b.tree.top {
			return syscall.ENOTEMPTY
		}
		b.tree.rename(edit{at, nil})
		return nil
	}))
}

// RemoveAll implements disk.FS. Removing each name counts as a separate disk change.
func (b *boot) RemoveAll(name string) error {
	var paths []string
	err := disk.Walk(b, name, func(path string, _ fs.DirEntry) error {
		paths = append(paths, path)
		return nil
	})
	for _, path := range slices.Backward(paths) {
		if failed := b.Remove(path); err == nil && !errors.Is(failed, fs.ErrNotExist) {
			err = failed
		}
	}
	return err
}

// Rename implements disk.FS.
func (b *boot) Rename(from, to string) error {
	return b.change("rename", from, b.at(from, func(old dirent) error {
		at, err := b.tree.find(to)
		switch {
		case err != nil:
			return err
		case at.inode() == nil:
		case at.inode().mode.IsDir():
			return syscall.EEXIST
		case at.inode() == old.inode():
			return nil
		case old.inode().mode.IsDir():
			return syscall.ENOTDIR
		}
		b.tree.rename(edit{at, old.inode()}, edit{old, nil})
		return nil
	}))
}

// Link implements disk.FS.
func (b *boot) Link(from, to string) error {
	return b.change("link", to, b.at(from, func(old dirent) error {
		at, err := b.tree.find(to)
		switch {
		case err != nil:
			return err
		case at.inode() != nil:
			return syscall.EEXIST
		case old.inode().mode.IsDir():
			return syscall.EPERM
		}
		b.tree.rename(edit{at, old.inode()})
		return nil
	}))
}

// GetDiskUsage implements disk.FS.
func (b *boot) GetDiskUsage(path string) (usage vfs.DiskUsage, err error) {
	err = b.access("statfs", path, b.at(path, func(dirent) error {
		free, used := uint64(b.freeLocked()), uint64(b.tree.used)
		usage = vfs.DiskUsage{AvailBytes: free, UsedBytes: used, TotalBytes: free + used}
		return nil
	}))
	return usage, err
}

// SameFile implements disk.FS.
func (*boot) SameFile(a, b fs.FileInfo) bool { return a.Sys() == b.Sys() }

// IsNative implements disk.FS.
func (*boot) IsNative() bool { return false }

// info describes an inode as it was at one moment.
type info struct {
	name     string
	size     int64
	mode     fs.FileMode
	modified time.Time
	inode    *inode
}

func describe(name string, n *inode) vfs.FileInfo { return info{name, n.size, n.mode, n.modified, n} }

func (i info) Name() string         { return i.name }
func (i info) Size() int64          { return i.size }
func (i info) Mode() fs.FileMode    { return i.mode }
func (i info) ModTime() time.Time   { return i.modified }
func (i info) IsDir() bool          { return i.mode.IsDir() }
func (i info) Sys() any             { return i.inode }
func (info) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
