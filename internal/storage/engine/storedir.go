// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"strconv"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// StoreDir is a directory that holds one active store and can replace it atomically and durably.
//
//	<dir>/current   names the active store: "hawser-state 1 <n> ready <crc>"
//	<dir>/<n>/      the stores; all except the active one are leftovers
//
// While the first store is being created, current contains "new" instead of "ready". Stores without
// a pointer file, or a pointer to a missing store, are therefore reported as damage and never
// mistaken for a new directory.
type StoreDir struct {
	fs   vfs.FS
	dir  string
	opts Options
	disk disk.Progress
	n    uint64
	// staged is the next store, from the call of Stage until the call of Switch. It is nil at all
	// other times.
	staged *DB
}

const (
	pointerName = "current"
	pointerTmp  = "current.tmp"
	pointerForm = "hawser-state 1 %d %s %08x\n"
	pointerMax  = 128

	statusNew, statusReady = "new", "ready"
)

// OpenStoreDir opens the active store in dir and removes leftover stores. It creates dir and the store
// if necessary. Errors are of type *halt.Error.
func OpenStoreDir(dir string, opts Options) (*StoreDir, *DB, error) {
	h := &StoreDir{fs: opts.FS, dir: dir, opts: opts}
	if h.fs == nil {
		h.fs = disk.OS
	}
	h.opts.ErrorIfMissing = true
	db, err := h.open()
	if err != nil {
		return nil, nil, halt.Wrap(halt.Directory, dir, err)
	}
	return h, db, nil
}

func (h *StoreDir) open() (*DB, error) {
	if err := h.makeDir(h.dir); err != nil {
		return nil, err
	}
	if err := h.syncDir(h.dir); err != nil { // the previous process may have died after renaming the pointer but before the sync
		return nil, err
	}
	stores, err := h.stores()
	if err != nil {
		return nil, err
	}
	n, status, err := h.readPointer()
	switch {
	case errors.Is(err, fs.ErrNotExist) && len(stores) == 0:
		n, status = 1, statusNew
	case errors.Is(err, fs.ErrNotExist):
		return nil, h.damaged(pointerName, fmt.Errorf("the file is missing, but stores %v exist", stores))
	case err != nil:
		return nil, err
	}
	h.n = n
	for _, m := range stores {
		if m != n || status == statusNew {
			if err := h.removeAll(h.path(m)); err != nil {
				return nil, err
			}
		}
	}
	if status == statusNew {
		return h.create()
	}
	return open(h.path(n), h.opts, &h.disk)
}

// create creates the first store.
func (h *StoreDir) create() (*DB, error) {
	if err := h.writePointer(h.n, statusNew); err != nil {
		return nil, err
	}
	opts := h.opts
	opts.ErrorIfMissing, opts.ErrorIfExists = false, true
	db, err := open(h.path(h.n), opts, &h.disk)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(db.Flush(), h.syncDir(h.dir), h.writePointer(h.n, statusReady)); err != nil {
		return nil, errors.Join(err, db.Discard())
	}
	return db, nil
}

// Disk returns the progress tracker shared by all stores that h opens.
func (h *StoreDir) Disk() *disk.Progress { return &h.disk }

// Stage moves the store in src into the directory as the next store and opens it. The store must be
// closed and on the same file system. It becomes active at Switch. Until then, a crash leaves the
// current store active, and failures of the staged store are returned to callers but not passed to
// Options.OnFatal.
func (h *StoreDir) Stage(src string) (*DB, error) {
	next := h.path(h.n + 1)
	if err := h.fs.RemoveAll(next); err != nil { // remove any directory that a failed Stage left behind
		return nil, err
	}
	if err := h.syncTree(src); err != nil {
		return nil, err
	}
	if err := h.fs.Rename(src, next); err != nil {
		return nil, err
	}
	if err := h.syncDir(h.dir); err != nil {
		return nil, err
	}
	opts := h.opts
	opts.OnFatal = nil
	db, err := open(next, opts, &h.disk)
	if err != nil {
		return nil, errors.Join(err, h.removeAll(next))
	}
	h.staged = db
	return db, nil
}

// Switch durably makes the staged store the active one. The previous store remains on disk until
// [StoreDir.Remove] or the next [OpenStoreDir].
func (h *StoreDir) Switch() error {
	if h.staged == nil {
		return errors.New("nothing is staged")
	}
	if err := h.writePointer(h.n+1, statusReady); err != nil {
		return err
	}
	h.n++
	h.staged.setOnFatal(h.opts.OnFatal)
	h.staged = nil
	return nil
}

// Unstage removes the staged store, which must be closed.
func (h *StoreDir) Unstage() error {
	h.staged = nil
	return h.removeAll(h.path(h.n + 1))
}

// Remove removes a closed, inactive store.
func (h *StoreDir) Remove(dir string) error {
	if dir == h.path(h.n) {
		return fmt.Errorf("store %s is in use", dir)
	}
	return h.removeAll(dir)
}

func (h *StoreDir) removeAll(dir string) error {
	return h.opts.Keys.Removing(func() error { return h.fs.RemoveAll(dir) })
}

// makeDir durably creates dir and any missing parents.
func (h *StoreDir) makeDir(dir string) error {
	parent := h.fs.PathDir(dir)
	if parent != dir {
		if _, err := h.fs.Stat(parent); errors.Is(err, fs.ErrNotExist) {
			if err := h.makeDir(parent); err != nil {
				return err
			}
		}
	}
	if err := h.fs.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return h.syncDir(parent)
}

func (h *StoreDir) path(n uint64) string {
	return h.fs.PathJoin(h.dir, strconv.FormatUint(n, 10))
}

// stores lists the numbers of the stores in dir.
func (h *StoreDir) stores() ([]uint64, error) {
	names, err := h.fs.List(h.dir)
	if err != nil {
		return nil, err
	}
	var found []uint64
	for _, name := range names {
		if n, err := strconv.ParseUint(name, 10, 64); err == nil && n > 0 && strconv.FormatUint(n, 10) == name {
			found = append(found, n)
		}
	}
	return found, nil
}

func (h *StoreDir) readPointer() (n uint64, status string, err error) {
	f, err := h.fs.Open(h.fs.PathJoin(h.dir, pointerName))
	if err != nil {
		return 0, "", err
	}
	b, err := io.ReadAll(io.LimitReader(f, pointerMax+1))
	if err := errors.Join(err, f.Close()); err != nil {
		return 0, "", err
	}
	n, status, err = parsePointer(b)
	if err != nil {
		return 0, "", h.damaged(pointerName, err)
	}
	return n, status, nil
}

func (h *StoreDir) writePointer(n uint64, status string) error {
	tmp := h.fs.PathJoin(h.dir, pointerTmp)
	f, err := h.fs.Create(tmp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(formatPointer(n, status))
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := h.fs.Rename(tmp, h.fs.PathJoin(h.dir, pointerName)); err != nil {
		return err
	}
	return h.syncDir(h.dir)
}

func formatPointer(n uint64, status string) []byte {
	sum := crc32.Checksum(fmt.Appendf(nil, "%d %s", n, status), crc32.MakeTable(crc32.Castagnoli))
	return fmt.Appendf(nil, pointerForm, n, status, sum)
}

func parsePointer(b []byte) (n uint64, status string, err error) {
	var sum uint32
	if _, err := fmt.Sscanf(string(b), pointerForm, &n, &status, &sum); err != nil {
		return 0, "", fmt.Errorf("malformed store pointer: %w", err)
	}
	if string(formatPointer(n, status)) != string(b) || n == 0 || status != statusNew && status != statusReady {
		return 0, "", errors.New("checksum mismatch")
	}
	return n, status, nil
}

// syncTree syncs the files of a store and its directory.
func (h *StoreDir) syncTree(dir string) error {
	names, err := h.fs.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		path := h.fs.PathJoin(dir, name)
		info, err := h.fs.Stat(path)
		if err != nil {
			return err
		}
		if info.IsDir() {
			continue // a store has no subdirectories
		}
		f, err := h.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return h.syncDir(dir)
}

func (h *StoreDir) syncDir(dir string) error {
	d, err := h.fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func (h *StoreDir) damaged(name string, err error) error {
	return &halt.Error{Reason: halt.Damaged, Where: h.fs.PathJoin(h.dir, name), Err: err}
}
