// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package catchup

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// target is a file that is being fetched.
type target interface {
	io.WriteCloser
	Sync() error
}

// resume opens a file to continue fetching it. It writes the file's existing bytes to have, and
// returns their count.
func (f *fetcher) resume(file *File, have io.Writer) (target, int64, error) {
	if f.keys == nil || !encryption.Covers(file.Name) {
		return f.resumePlain(file, have)
	}
	path := filepath.Join(f.files(), file.Name)
	if there, err := f.keys.Open(f.fs, path); err == nil {
		if size, err := there.Size(); err == nil && size == file.Size {
			n, err := io.Copy(have, io.NewSectionReader(there, 0, size))
			if err == nil {
				return complete{there}, n, nil
			}
			return nil, 0, errors.Join(errBadPrefix, err, there.Close())
		}
		if err := there.Close(); err != nil {
			return nil, 0, err
		}
	}
	counted := &counter{w: have}
	dst, err := f.keys.Resume(f.fs, path, filepath.Join(f.dir, "part"), counted)
	if errors.Is(err, fs.ErrNotExist) {
		dst, err = f.keys.Create(f.fs, path)
	}
	if err != nil {
		return nil, 0, err
	}
	return dst, counted.n, nil
}

// resumePlain is resume for a file that is not encrypted.
func (f *fetcher) resumePlain(file *File, have io.Writer) (target, int64, error) {
	dst, err := f.fs.OpenInside(f.files(), file.Name, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, 0, err
	}
	info, err := dst.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, dst.Close())
	}
	offset := info.Size()
	if offset > file.Size {
		offset, err = 0, dst.Truncate(0)
	}
	if err == nil {
		_, err = io.CopyN(have, dst, offset)
	}
	if err != nil {
		return nil, 0, errors.Join(err, dst.Close())
	}
	return dst, offset, nil
}

// complete is an encrypted file that is already fully fetched.
type complete struct{ *encryption.File }

// Write is never called.
func (complete) Write([]byte) (int, error) { return 0, errors.ErrUnsupported }

// Sync syncs the file, which may not be durable after a crash.
func (c complete) Sync() error { return c.Raw().Sync() }

type counter struct {
	w io.Writer
	n int64
}

// Write implements io.Writer.
func (c *counter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}
