// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/halt"
)

// guardedFS fails the engine when a directory cannot be synced, and lets the
// goroutine go no further: the store panics there, on a goroutine of its own,
// where nobody could turn the panic into a reason to halt. It also notes each
// write that returns, see disk.Progress.
type guardedFS struct {
	vfs.FS
	d *DB
}

// Unwrap returns the file system below.
func (g *guardedFS) Unwrap() vfs.FS { return g.FS }

// OpenDir opens a directory for syncing.
func (g *guardedFS) OpenDir(name string) (vfs.File, error) {
	f, err := g.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &guardedDir{File: f, d: g.d, name: name}, nil
}

// Create makes a file.
func (g *guardedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := g.syncBeforeMarker(name); err != nil {
		return nil, err
	}
	f, err := g.watched(name)(g.FS.Create(name, category))
	switch {
	case err != nil:
		return nil, err
	case strings.HasSuffix(name, ".sst"):
		return &tableFile{File: f, rests: &rests{g.d, category, time.Now()}}, nil
	case strings.HasSuffix(name, blobSuffix):
		return &restingFile{File: f, d: g.d, name: name}, nil
	}
	return f, nil
}

// Remove removes a file.
func (g *guardedFS) Remove(name string) error {
	if err := g.syncBeforeMarker(name); err != nil {
		return err
	}
	return g.FS.Remove(name)
}

// syncBeforeMarker syncs the directory if name is a marker, an empty file whose name says which
// manifest counts. The store makes a manifest, makes its marker, removes the old marker, and syncs
// the directory only then. A file system that stores these changes in another order could be left
// without a marker, or with a marker of no manifest.
func (g *guardedFS) syncBeforeMarker(name string) error {
	if !strings.HasPrefix(g.PathBase(name), "marker.") {
		return nil
	}
	dir, err := g.OpenDir(g.PathDir(name))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// OpenReadWrite opens a file to change it.
func (g *guardedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return g.watched(name)(g.FS.OpenReadWrite(name, category, opts...))
}

// ReuseForWrite renames a file to write it anew.
func (g *guardedFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return g.watched(newname)(g.FS.ReuseForWrite(oldname, newname, category))
}

// Rename renames a file.
func (g *guardedFS) Rename(oldname, newname string) error {
	return g.d.refused(oldname, g.FS.Rename(oldname, newname))
}

// watched returns a function that takes the results of opening the file name.
func (g *guardedFS) watched(name string) func(vfs.File, error) (vfs.File, error) {
	return func(f vfs.File, err error) (vfs.File, error) {
		if err != nil {
			return nil, g.d.refused(name, err)
		}
		return &watchedFile{File: f, d: g.d, name: name}, nil
	}
}

// watchedFile notes each write and sync that returns.
type watchedFile struct {
	vfs.File
	d    *DB
	name string
}

func (f *watchedFile) returned(err error) error {
	f.d.disk.Returned()
	return f.d.refused(f.name, err)
}

func (f *watchedFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	return n, f.returned(err)
}

func (f *watchedFile) WriteAt(b []byte, at int64) (int, error) {
	n, err := f.File.WriteAt(b, at)
	return n, f.returned(err)
}

func (f *watchedFile) Sync() error { return f.returned(f.File.Sync()) }

func (f *watchedFile) SyncData() error { return f.returned(f.File.SyncData()) }

func (f *watchedFile) SyncTo(length int64) (fullSync bool, err error) {
	defer f.d.disk.Returned()
	return f.File.SyncTo(length)
}

type guardedDir struct {
	vfs.File
	d    *DB
	name string
}

// Sync syncs the directory, or does not return.
func (g *guardedDir) Sync() error {
	if err := g.File.Sync(); err != nil {
		_ = g.d.fail(&halt.Error{Reason: halt.Engine, Where: g.name, Err: fmt.Errorf("sync directory: %w", err)})
		select {}
	}
	return nil
}
