// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package faultfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
)

// sectorSize is the size of an atomic disk write.
const sectorSize = 512

// change is an unsynced write to a file, or an unsynced change of its size.
type change struct {
	at       int64
	old, new []byte
	// oldSize and newSize are the length of the file before and after the change.
	oldSize, newSize int64
	number           uint64
	// promised is true if a sync falsely reported the change as durable, because the file matches
	// Faults.SyncLies. Such a change survives a simulated power failure.
	promised bool
}

// entry is an unsynced change to a directory.
type entry struct {
	kind entryKind
	name string
	// to is the new name after a rename, in the directory toDir.
	to    string
	toDir uint64
	// kept is the path at which the removed or replaced file is preserved, or "".
	kept   string
	number uint64
}

type entryKind uint8

const (
	made entryKind = iota
	removed
	renamed
)

// undoLog is the undo log of changes that a power failure may lose. It is keyed by the inodes of
// the backing files.
type undoLog struct {
	root string // the backing directory
	lost string // holds removed files until their directory is synced

	files   map[uint64][]change
	entries map[uint64][]entry
	// last is the sequence number of the newest recorded change.
	last uint64
}

func newUndoLog(root, lost string) *undoLog {
	return &undoLog{root: root, lost: lost, files: map[uint64][]change{}, entries: map[uint64][]entry{}}
}

// recordWrite records that data is about to be written to f.
func (v *undoLog) recordWrite(f io.ReaderAt, inode uint64, size int64, data []byte, at int64) {
	c := change{at: at, new: slices.Clone(data), oldSize: size, newSize: max(size, at+int64(len(data)))}
	if at < size {
		c.old = make([]byte, min(int64(len(data)), size-at))
		n, _ := f.ReadAt(c.old, at) // ignore the error, because bytes that cannot be read cannot be restored either
		c.old = c.old[:n]
	}
	v.recordChange(inode, c)
}

func (v *undoLog) recordChange(inode uint64, c change) {
	v.last++
	c.number = v.last
	v.files[inode] = append(v.files[inode], c)
}

func (v *undoLog) recordEntry(inode uint64, e entry) {
	v.last++
	e.number = v.last
	v.entries[inode] = append(v.entries[inode], e)
}

// recordResize records that the size of a file is about to change.
func (v *undoLog) recordResize(f io.ReaderAt, inode uint64, from, to int64) {
	c := change{at: min(from, to), oldSize: from, newSize: to}
	if to < from {
		c.old = make([]byte, from-to)
		n, _ := f.ReadAt(c.old, to)
		c.old = c.old[:n]
	}
	v.recordChange(inode, c)
}

// moveAside moves a file aside instead of removing it, and returns the new path.
func (v *undoLog) moveAside(path string) (string, error) {
	v.last++
	aside := filepath.Join(v.lost, strconv.FormatUint(v.last, 10))
	return aside, os.Rename(path, aside)
}

// synced marks a file's changes as durable, up to and including the change with the sequence number
// upTo.
func (v *undoLog) synced(inode, upTo uint64) {
	if v.files[inode] = slices.DeleteFunc(v.files[inode], func(c change) bool { return c.number <= upTo }); len(v.files[inode]) == 0 {
		delete(v.files, inode)
	}
}

// promised records that a sync falsely reported a file's changes as durable, up to and including
// the change with the sequence number upTo. See Faults.SyncLies.
func (v *undoLog) promised(inode, upTo uint64) {
	for i := range v.files[inode] {
		if c := &v.files[inode][i]; c.number <= upTo {
			c.promised = true
		}
	}
}

// matches reports whether name, a path relative to the mount, matches any of the patterns.
func matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, err := filepath.Match(pattern, name)
		return ok && err == nil
	})
}

// syncedDir marks a directory's changes as durable, up to and including the change with the
// sequence number upTo.
func (v *undoLog) syncedDir(inode, upTo uint64) {
	v.entries[inode] = slices.DeleteFunc(v.entries[inode], func(e entry) bool {
		if e.number <= upTo && e.kept != "" {
			v.forget(e.kept)
			_ = os.RemoveAll(e.kept) // a file that remains after an error is invisible through the mount
		}
		return e.number <= upTo
	})
	if len(v.entries[inode]) == 0 {
		delete(v.entries, inode)
	}
}

// forget drops the undo records of the files at or below the path kept. Those files are about to be
// removed permanently, and their inodes will be reused.
func (v *undoLog) forget(kept string) {
	_ = filepath.WalkDir(kept, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return nil //nolint:nilerr // a missing file has no inode to forget
		}
		if inode, err := inodeOf(path); err == nil {
			delete(v.files, inode)
			delete(v.entries, inode)
		}
		return nil
	})
}

// lose simulates a power failure, and returns the number of undone changes. rng decides whether it
// undoes all changes, none, or random sectors and entries.
func (v *undoLog) lose(rng *rand.Rand) (undone int, err error) {
	paths, err := v.paths()
	if err != nil {
		return 0, err
	}
	keep := []float64{0, 0.5, 0.9, 1}[rng.IntN(4)]
	for _, inode := range sorted(v.files) {
		path, ok := paths[inode]
		if !ok {
			continue // the file was removed
		}
		n, err := undoFile(path, v.files[inode], func(c change) bool { return c.promised || rng.Float64() < keep })
		if undone += n; err != nil {
			return undone, fmt.Errorf("undo the changes of %s: %w", path, err)
		}
	}
	var errs []error
	for _, inode := range sorted(v.entries) {
		list := v.entries[inode]
		kept := 0 // count the oldest changes that survive, because a directory loses its newest changes first
		for kept < len(list) && rng.Float64() < keep {
			kept++
		}
		for _, e := range slices.Backward(list[kept:]) {
			undone++
			errs = append(errs, v.undoEntry(paths, inode, e))
		}
	}
	for inode, list := range v.files { // keep the changes that the disk falsely reported as synced, because loseSynced may still undo them
		if list = slices.DeleteFunc(list, func(c change) bool { return !c.promised }); len(list) == 0 {
			delete(v.files, inode)
		} else {
			v.files[inode] = list
		}
	}
	v.entries = map[uint64][]entry{}
	return undone, errors.Join(errs...)
}

// loseSynced undoes all recorded changes to the files that match patterns, including changes that
// the disk falsely reported as synced. It returns the number of undone changes.
func (v *undoLog) loseSynced(patterns []string) (undone int, err error) {
	paths, err := v.paths()
	if err != nil {
		return 0, err
	}
	for _, inode := range sorted(v.files) {
		path, ok := paths[inode]
		if !ok {
			continue // the file was removed
		}
		name, err := filepath.Rel(v.root, path)
		if err != nil {
			return undone, err
		}
		if !matches(patterns, name) {
			continue
		}
		n, err := undoFile(path, v.files[inode], func(change) bool { return false })
		if undone += n; err != nil {
			return undone, fmt.Errorf("undo the changes of %s: %w", name, err)
		}
		delete(v.files, inode)
	}
	return undone, nil
}

// paths returns the path of every inode that has one.
func (v *undoLog) paths() (map[uint64]string, error) {
	paths := map[uint64]string{}
	return paths, filepath.WalkDir(v.root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		inode, err := inodeOf(path)
		paths[inode] = path
		return err
	})
}

func sorted[T any](m map[uint64]T) []uint64 {
	var keys []uint64
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// undoFile reverts all changes, and then reapplies the sectors that survive. It calls keeps once
// per sector and once per size change.
func undoFile(path string, changes []change, keeps func(change) bool) (undone int, err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for _, c := range slices.Backward(changes) {
		if _, err := f.WriteAt(c.old, c.at); err != nil {
			return undone, err
		}
		if err := f.Truncate(c.oldSize); err != nil {
			return undone, err
		}
	}
	for _, c := range changes {
		if c.new == nil { // a change of the file's size is either kept or lost, never applied in part
			if !keeps(c) {
				undone++
			} else if err := f.Truncate(c.newSize); err != nil {
				return undone, err
			}
			continue
		}
		for begin := 0; begin < len(c.new); {
			end := min(len(c.new), begin+sectorSize-int((c.at+int64(begin))%sectorSize))
			if !keeps(c) {
				undone++
			} else if _, err := f.WriteAt(c.new[begin:end], c.at+int64(begin)); err != nil {
				return undone, err
			}
			begin = end
		}
	}
	return undone, nil
}

func (v *undoLog) undoEntry(paths map[uint64]string, inode uint64, e entry) error {
	dir, ok := paths[inode]
	if !ok {
		return nil // the directory is gone
	}
	path := filepath.Join(dir, e.name)
	switch e.kind {
	case made:
		return os.RemoveAll(path)
	case removed:
		return os.Rename(e.kept, path)
	case renamed:
		toDir, ok := paths[e.toDir]
		if !ok {
			return nil // the file was moved to a directory that was itself lost
		}
		target := filepath.Join(toDir, e.to)
		if err := os.Rename(target, path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if e.kept != "" {
			return os.Rename(e.kept, target)
		}
	}
	return nil
}

func inodeOf(path string) (uint64, error) {
	var st syscall.Stat_t
	if err := syscall.Lstat(path, &st); err != nil {
		return 0, &os.PathError{Op: "lstat", Path: path, Err: err}
	}
	return st.Ino, nil
}
