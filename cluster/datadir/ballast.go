// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	ballastName         = "ballast"
	defaultBallastBytes = 64 << 20
	// ballastFreeFactor is the free space, as a multiple of the ballast's size, that is required to
	// recreate the ballast. The margin prevents flapping.
	ballastFreeFactor = 4
)

// EnsureBallast maintains the ballast file, which reserves space so that a node on a full disk can
// still truncate its log and free more. It deletes the ballast when less than the ballast's size is
// free, and creates it when four times that size is free. Call it at startup and periodically. It
// reports whether the ballast exists. Too little space to create the ballast is not an error.
func (d *Directory) EnsureBallast() (bool, error) {
	if d.ballastBytes < 0 {
		return false, d.ReleaseBallast()
	}
	free, _, err := disk.Space(d.files, d.path)
	if err != nil {
		return false, err
	}
	size := uint64(d.ballastBytes)
	info, err := d.files.Stat(d.ballastPath())
	switch {
	case err == nil && free < size:
		return false, d.ReleaseBallast()
	case err == nil && info.Size() == d.ballastBytes:
		return true, nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return false, err
	case free < ballastFreeFactor*size:
		return false, nil
	}
	return d.makeBallast()
}

// Space returns the number of bytes that the node may still write, and the size of the file system.
// The ballast's space never counts as free, even while the ballast is deleted. Otherwise a full
// disk would appear to have space as soon as the ballast is released, and the node would fill it
// again.
func (d *Directory) Space() (free, total uint64, err error) {
	free, total, err = disk.Space(d.files, d.path)
	if err != nil || d.ballastBytes < 0 {
		return free, total, err
	}
	if _, err := d.files.Stat(d.ballastPath()); errors.Is(err, fs.ErrNotExist) {
		free -= min(free, uint64(d.ballastBytes))
	}
	return free, total, nil
}

// ReleaseBallast deletes the ballast file, if it exists.
func (d *Directory) ReleaseBallast() error {
	for _, path := range []string{d.ballastPath() + ".tmp", d.ballastPath()} {
		if err := d.files.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (d *Directory) ballastPath() string { return filepath.Join(d.path, ballastName) }

// makeBallast creates the ballast with allocated blocks, because a sparse file would reserve
// nothing.
func (d *Directory) makeBallast() (bool, error) {
	tmp := d.ballastPath() + ".tmp"
	f, err := d.files.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return false, err
	}
	err = fill(f, d.ballastBytes)
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = d.files.Rename(tmp, d.ballastPath())
	}
	if err == nil {
		return true, nil
	}
	err = errors.Join(err, d.files.Remove(tmp))
	if free, _, freeErr := disk.Space(d.files, d.path); freeErr == nil && free < ballastFreeFactor*uint64(d.ballastBytes) {
		return false, nil // another writer took the space in the meantime
	}
	return false, err
}

func fill(f disk.File, size int64) error {
	if runtime.GOOS == "linux" && f.Allocate(size) == nil { // on other systems, only written bytes are sure to reserve space
		return f.Sync()
	}
	chunk := make([]byte, 1<<20)
	for left := size; left > 0; {
		n, err := f.Write(chunk[:min(left, int64(len(chunk)))])
		if err != nil {
			return err
		}
		left -= int64(n)
	}
	return f.Sync()
}
