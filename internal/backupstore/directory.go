// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hawserdb/hawser/internal/storage/atomicfile"
	"github.com/hawserdb/hawser/internal/storage/iofault"
)

// Directory is a [Place] on a file system. The directory must already exist. Creating it would hide
// a missing mount and put archives where they would not be found again.
type Directory string

// String implements Place.
func (d Directory) String() string { return string(d) }

// List implements Place.
func (d Directory) List(ctx context.Context) ([]File, error) { return d.ListSince(ctx, "") }

// ListSince implements SinceLister.
func (d Directory) ListSince(_ context.Context, since string) ([]File, error) {
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return nil, fmt.Errorf("list archives: %w", err)
	}
	var files []File
	for _, e := range entries {
		if e.Name() < since {
			continue
		}
		name, _, unfinished := strings.Cut(e.Name(), atomicfile.PartialInfix)
		f, ok := NewFile(name, 0)
		if !ok {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // the file was removed or renamed after the directory was read
		}
		if err != nil {
			return nil, fmt.Errorf("list archives: %w", err)
		}
		if !info.Mode().IsRegular() {
			continue
		}
		f.Size = info.Size()
		if unfinished {
			f.Unfinished, f.Changed = e.Name(), info.ModTime()
		}
		files = append(files, f)
	}
	return files, nil
}

// Create implements Place.
func (d Directory) Create(_ context.Context, name string) (Upload, error) {
	f, err := atomicfile.Create(filepath.Join(string(d), name), checkAbsent)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// checkAbsent returns an error unless path is known not to exist.
func checkAbsent(path string) error {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fmt.Errorf("write %s: %w", path, cmp.Or(err, fs.ErrExist))
}

// Open implements Place.
func (d Directory) Open(_ context.Context, name string) (Content, error) {
	f, err := os.Open(filepath.Join(string(d), name))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil, err
	}
	if err != nil {
		return nil, iofault.Wrap(err)
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(iofault.Wrap(err), f.Close())
	}
	return directoryContent{f, info.Size()}, nil
}

// Remove implements Place.
func (d Directory) Remove(_ context.Context, f File) error {
	name := f.Name
	if f.Unfinished != "" {
		name = f.Unfinished
	}
	if err := os.Remove(filepath.Join(string(d), name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDir(string(d))
}

type directoryContent struct {
	*os.File
	size int64
}

// Size implements Content.
func (c directoryContent) Size() int64 { return c.size }
