// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"io"
	"math"
	"os"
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
func openBoltLog(files disk.FS, path, markPath string) (backend, []sizeSample, error) {
	if !files.IsNative() {
		return nil, nil, &halt.Error{Reason: halt.Directory, Where: path, Err: errors.New("a bbolt log requires the operating system's file system")}
	}
	if !exists(files, markPath) {
		if err := prepareBoltLog(files, path, markPath); err != nil {
			return nil, nil, err
		}
	}
	if err := checkBolt(files, path); err != nil {
		return nil, nil, err
	}
	b, err := raftboltdb.New(boltOptions(path))
	if err != nil {
		return nil, nil, err
	}
	info, err := files.Stat(path)
	if err != nil {
		return nil, nil, errors.Join(err, b.Close())
	}
	return boltLog{b}, []sizeSample{{math.MaxUint64, info.Size()}}, nil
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

// boltDB is an open bbolt file. bbolt memory-maps its file, so it works only on the operating
// system's file system. On a simulated disk, boltDB therefore runs bbolt on a scratch copy, and
// each Set writes the pages through to the simulated file.
type boltDB struct {
	*raftboltdb.BoltStore
	// file is the file on a simulated disk, and scratch is the real temporary copy that bbolt
	// opens. Both are nil on the operating system's file system.
	file    disk.File
	scratch *os.File
}

// openBolt opens or creates the bbolt file at path.
func openBolt(files disk.FS, path string) (*boltDB, error) {
	b := &boltDB{}
	var err error
	if files.IsNative() {
		b.BoltStore, err = raftboltdb.New(boltOptions(path))
	} else {
		err = b.openCopy(files, path)
	}
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

func (b *boltDB) openCopy(files disk.FS, path string) (err error) {
	if b.file, err = files.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	if b.scratch, err = os.CreateTemp("", "hawser-bolt-"); err != nil { //nolint:forbidigo // bbolt needs a real file, which it can memory-map
		return err
	}
	if _, err := io.Copy(b.scratch, b.file); err != nil {
		return err
	}
	options := boltOptions(b.scratch.Name())
	options.NoSync, options.BoltOptions.NoSync, options.BoltOptions.NoGrowSync = true, true, true
	if b.BoltStore, err = raftboltdb.New(options); err != nil {
		return err
	}
	return b.writeThrough() // opening the database also commits a transaction
}

// Set stores a value durably.
func (b *boltDB) Set(key, value []byte) error {
	if err := b.BoltStore.Set(key, value); err != nil || b.file == nil {
		return err
	}
	return b.writeThrough()
}

// writeThrough copies the scratch file in bbolt's commit order: data pages, sync, the two meta
// pages, sync.
func (b *boltDB) writeThrough() error {
	pages, err := io.ReadAll(io.NewSectionReader(b.scratch, 0, math.MaxInt64))
	if err != nil {
		return err
	}
	write := func(from, to int) error {
		if _, err := b.file.WriteAt(pages[from:to], int64(from)); err != nil {
			return err
		}
		return b.file.Datasync()
	}
	data := 2 * os.Getpagesize()
	if err := write(data, len(pages)); err != nil {
		return err
	}
	return write(0, data)
}

// Close closes the database and removes the scratch copy.
func (b *boltDB) Close() (err error) {
	if b.BoltStore != nil {
		err = b.BoltStore.Close()
	}
	if b.file != nil {
		err = errors.Join(err, b.file.Close())
	}
	if b.scratch != nil {
		err = errors.Join(err, b.scratch.Close(), disk.OS.Remove(b.scratch.Name()))
	}
	return err
}
