// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// dataPaths lists the files and folders of a data directory that hold the state and the log.
var dataPaths = []string{"state", "wal", "log.db", "mark", "swap-intent"}

// copyData copies the state and log files that exist in from to the directory to.
func copyData(ctx context.Context, files disk.FS, from, to string) error {
	for _, part := range dataPaths {
		err := disk.Walk(files, filepath.Join(from, part), func(path string, entry fs.DirEntry) error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			rel, err := filepath.Rel(from, path)
			if err != nil {
				return err
			}
			if entry.IsDir() {
				return files.MkdirAll(filepath.Join(to, rel), 0o700)
			}
			return copyFile(files, path, filepath.Join(to, rel))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// copyFile copies a file. The engine's table and blob files are immutable, so it hard-links them if
// the file system supports that.
func copyFile(files disk.FS, from, to string) error {
	if (strings.HasSuffix(from, ".sst") || strings.HasSuffix(from, ".blob")) && files.Link(from, to) == nil {
		return nil
	}
	in, err := disk.Open(files, from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	out, err := files.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(copySparsely(out, in), out.Close())
}

// copySparsely copies a file and leaves holes for runs of zeros, because the log preallocates
// space.
func copySparsely(out, in disk.File) error {
	buffer := make([]byte, 1<<20)
	zeros := make([]byte, len(buffer))
	size := int64(0)
	for {
		n, err := io.ReadFull(in, buffer)
		if n > 0 && !bytes.Equal(buffer[:n], zeros[:n]) {
			if _, err := out.WriteAt(buffer[:n], size); err != nil {
				return err
			}
		}
		size += int64(n)
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return out.Truncate(size)
		case err != nil:
			return err
		}
	}
}
