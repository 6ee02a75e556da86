// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// guardedFS fails the engine and blocks the goroutine when a directory sync fails. Pebble would
// otherwise panic on its own goroutine, where the panic cannot be converted to a halt reason. It
// also records each completed write in disk.Progress.
type guardedFS struct {
	vfs.FS
	d *DB
}

// Unwrap returns the underlying file system.
func (g *guardedFS) Unwrap() vfs.FS { return g.FS }

// List returns the engine's files in dir, without the files that other programs have added.
func (g *guardedFS) List(dir string) ([]string, error) {
	names, err := g.FS.List(dir)
	return slices.DeleteFunc(names, func(name string) bool { return !disk.IsEngineFile(name) }), err
}

// OpenDir opens a directory for syncing.
func (g *guardedFS) OpenDir(name string) (vfs.File, error) {
	f, err := g.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &guardedDir{File: f, d: g.d, name: name}, nil
}

// Create creates a file.
func (g *guardedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := g.syncBeforeMarker(name); err != nil {
		return nil, err
	}
	f, err := g.watched(name)(g.FS.Create(name, category))
	switch {
	case err != nil:
		return nil, err
	case strings.HasSuffix(name, ".sst"):
		return &tableFile{File: f, pacer: &writePacer{g.d, category, time.Now()}}, nil
	case strings.HasSuffix(name, blobSuffix):
		return &pacedBlobFile{File: f, d: g.d, name: name}, nil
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

// syncBeforeMarker syncs the directory if name is a marker, an empty file whose name identifies the
// current manifest. Pebble creates a manifest, creates its marker and removes the old marker before
// it syncs the directory. A file system that reorders these changes could end up with no marker, or
// with a marker for a missing manifest.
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

// OpenReadWrite opens a file for reading and writing.
func (g *guardedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return g.watched(name)(g.FS.OpenReadWrite(name, category, opts...))
}

// ReuseForWrite renames a file and opens it for overwriting.
func (g *guardedFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return g.watched(newname)(g.FS.ReuseForWrite(oldname, newname, category))
}

// Rename renames a file.
func (g *guardedFS) Rename(oldname, newname string) error {
	return g.d.checkOpenError(oldname, g.FS.Rename(oldname, newname))
}

// watched returns a function that wraps the result of opening name in a watchedFile.
func (g *guardedFS) watched(name string) func(vfs.File, error) (vfs.File, error) {
	return func(f vfs.File, err error) (vfs.File, error) {
		if err != nil {
			return nil, g.d.checkOpenError(name, err)
		}
		return &watchedFile{File: f, d: g.d, name: name}, nil
	}
}

// watchedFile records each completed write and sync.
type watchedFile struct {
	vfs.File
	d    *DB
	name string
}

func (f *watchedFile) returned(err error) error {
	f.d.disk.RecordCompletion()
	return f.d.checkOpenError(f.name, err)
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
	defer f.d.disk.RecordCompletion()
	return f.File.SyncTo(length)
}

type guardedDir struct {
	vfs.File
	d    *DB
	name string
}

// Sync syncs the directory. On error it fails the engine and blocks forever.
func (g *guardedDir) Sync() error {
	if err := g.File.Sync(); err != nil {
		_ = g.d.fail(&halt.Error{Reason: halt.Engine, Where: g.name, Err: fmt.Errorf("sync directory: %w", err)})
		select {}
	}
	return nil
}
