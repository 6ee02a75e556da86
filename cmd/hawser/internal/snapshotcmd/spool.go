// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	// spoolChunk is the number of bytes that a spool writes after each check of the free space.
	spoolChunk = 256 << 10
	// maxReserve is the space that a spool leaves free. A small file system keeps 5 % of its size.
	maxReserve = 64 << 20
)

// spool is a private temporary copy of a stream. An archive's index is at its end, so a reader needs
// random access.
type spool struct {
	*os.File
	size       int64
	isUnlinked bool
}

// spaceFunc returns the free and the total bytes of the file system that contains dir.
type spaceFunc func(dir string) (free, total uint64, err error)

func hostSpace(dir string) (free, total uint64, err error) { return disk.Space(disk.OS, dir) }

// newSpool copies in to a temporary file, and uses space to check the free space. Where the system can
// remove an open file, the copy has no name, so that even a killed process does not leave it behind.
func newSpool(in io.Reader, space spaceFunc) (*spool, error) {
	f, err := os.CreateTemp("", "hawser-archive-")
	if err != nil {
		return nil, fmt.Errorf("create a temporary copy: %w; set TMPDIR to a writable directory", err)
	}
	s := &spool{File: f, isUnlinked: os.Remove(f.Name()) == nil}
	if err := s.fill(in, space); err != nil {
		_ = s.Close() // report the copy's error, not the cleanup's
		return nil, err
	}
	return s, nil
}

func (s *spool) fill(in io.Reader, space spaceFunc) error {
	var chunk bytes.Buffer
	for {
		chunk.Reset()
		n, err := chunk.ReadFrom(io.LimitReader(in, spoolChunk))
		if n == 0 || err != nil {
			return err
		}
		if err := s.append(chunk.Bytes(), space); err != nil {
			return fmt.Errorf("write a temporary copy: %w; set TMPDIR to a directory with more space, or specify an uncompressed file", err)
		}
	}
}

func (s *spool) append(chunk []byte, space spaceFunc) error {
	s.size += int64(len(chunk))
	dir := filepath.Dir(s.Name())
	free, total, err := space(dir)
	isKnown := err == nil && total > 0 // not every file system reports its space
	if isKnown && free < uint64(len(chunk))+min(total/20, maxReserve) {
		return fmt.Errorf("the archive has at least %s, which would leave too little free space in %s", cmdutil.FormatBytes(s.size), dir)
	}
	_, err = s.Write(chunk)
	return err
}

// Size returns the length of the copy.
func (s *spool) Size() int64 { return s.size }

// Close closes and removes the file.
func (s *spool) Close() error {
	err := s.File.Close()
	if s.isUnlinked {
		return err
	}
	return errors.Join(err, os.Remove(s.Name()))
}
