// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"path/filepath"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// lockTimeout limits the wait for another process to release a bbolt file.
const lockTimeout = 2 * time.Second

func boltOptions(path string) raftboltdb.Options {
	return raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{
		Timeout: lockTimeout, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType,
	}}
}

// boltLog is the raft-boltdb backend. It does not reject gaps between indexes.
type boltLog struct{ *raftboltdb.BoltStore }

// IsMonotonic implements backend.
func (boltLog) IsMonotonic() bool { return false }

// openBoltLog opens or creates the log in the file at path, and returns it with its size.
func openBoltLog(files disk.FS, path, markPath string) (backend, int64, error) {
	if !files.IsNative() {
		return nil, 0, &halt.Error{Reason: halt.Directory, Where: path, Err: errors.New("a log in a bbolt file needs the file system of the machine")}
	}
	if !exists(files, markPath) {
		if err := prepareBoltLog(files, path, markPath); err != nil {
			return nil, 0, err
		}
	}
	if err := checkBolt(files, path); err != nil {
		return nil, 0, err
	}
	b, err := raftboltdb.New(boltOptions(path))
	if err != nil {
		return nil, 0, err
	}
	info, err := files.Stat(path)
	if err != nil {
		return nil, 0, errors.Join(err, b.Close())
	}
	return boltLog{b}, info.Size(), nil
}

// prepareBoltLog creates an empty log and its end marker. It accepts an existing log that has no
// entries, because a full disk may have prevented the creation of its marker.
func prepareBoltLog(files disk.FS, path, markPath string) error {
	if !exists(files, path) {
		if err := createBolt(files, path, nil); err != nil {
			return err
		}
	}
	if err := checkBolt(files, path); err != nil {
		return err
	}
	b, err := raftboltdb.New(boltOptions(path))
	if err != nil {
		return err
	}
	last, err := b.LastIndex()
	if err := errors.Join(err, b.Close()); err != nil {
		return err
	}
	if last != 0 {
		return damaged(markPath, "the end mark of the log is missing, but %s ends at entry %d", path, last)
	}
	return createMark(files, markPath)
}

// createBolt atomically creates a bbolt file with the contents that fill writes. After a crash the
// file is either complete or absent.
func createBolt(files disk.FS, path string, fill func(*boltDB) error) error {
	tmp := path + ".tmp"
	if err := files.RemoveAll(tmp); err != nil {
		return err
	}
	b, err := openBolt(files, tmp)
	if err != nil {
		return err
	}
	if fill != nil {
		if err := fill(b); err != nil {
			return errors.Join(err, b.Close())
		}
	}
	if err := b.Close(); err != nil {
		return err
	}
	if err := files.Rename(tmp, path); err != nil {
		return err
	}
	return disk.SyncDir(files, filepath.Dir(path))
}
