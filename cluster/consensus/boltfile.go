// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"io"
	"math"
	"os"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// boltDB is an open bbolt file. bbolt memory-maps its file, so it works only on the operating
// system's file system. On a simulated disk, boltDB therefore runs bbolt on a scratch copy, and
// each Set writes the pages through to the simulated file.
type boltDB struct {
	*raftboltdb.BoltStore
	// file and scratch are nil on the operating system's file system.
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
	if b.scratch, err = os.CreateTemp("", "hawser-bolt-"); err != nil { //nolint:forbidigo // see boltDB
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
	return b.writeThrough() // opening is a transaction too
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
