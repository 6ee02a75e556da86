// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// encryptedFS encrypts a store's files transparently.
type encryptedFS struct {
	vfs.FS
	keys *encryption.Keys
}

// Unwrap returns the underlying file system.
func (s *encryptedFS) Unwrap() vfs.FS { return s.FS }

// Create creates a file.
func (s *encryptedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if !encryption.Covers(name) {
		return s.FS.Create(name, category)
	}
	w, err := s.keys.CreateWith(name, func(path string) (encryption.Raw, error) { return s.FS.Create(path, category) })
	if err != nil {
		return nil, err
	}
	return &encryptedWriter{w}, nil
}

// Open opens a file for reading.
func (s *encryptedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if !encryption.Covers(name) {
		return s.FS.Open(name, opts...)
	}
	f, err := s.keys.OpenWith(name, func() (encryption.Raw, int64, error) {
		f, err := s.FS.Open(name, opts...)
		if err != nil {
			return nil, 0, err
		}
		info, err := f.Stat()
		if err != nil {
			return nil, 0, errors.Join(err, f.Close())
		}
		return f, info.Size(), nil
	})
	if err == nil && strings.HasPrefix(s.PathBase(name), "MANIFEST-") {
		err = checkManifest(f)
	}
	if err != nil {
		return nil, corruption(err)
	}
	return &encryptedFile{File: f}, nil
}

// checkManifest rejects an empty manifest, which would make Pebble treat the store as new and
// remove every table. Pebble never uses a manifest before its first record is durable.
func checkManifest(f *encryption.File) error {
	size, err := f.Size()
	if err == nil && size == 0 {
		err = encryption.ErrDamaged
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	return nil
}

// Stat returns file information with the plaintext size.
func (s *encryptedFS) Stat(name string) (vfs.FileInfo, error) {
	info, err := s.FS.Stat(name)
	if err != nil || info.IsDir() || !encryption.Covers(name) {
		return info, err
	}
	f, err := s.Open(name)
	if err != nil {
		return nil, err
	}
	info, err = f.Stat()
	return info, errors.Join(err, f.Close())
}

// Remove removes a file.
func (s *encryptedFS) Remove(name string) error {
	return s.keys.Removing(func() error { return s.FS.Remove(name) })
}

// RemoveAll removes a directory.
func (s *encryptedFS) RemoveAll(name string) error {
	return s.keys.Removing(func() error { return s.FS.RemoveAll(name) })
}

// OpenReadWrite opens a file for reading and writing. It fails for encrypted files, which are
// written only once.
func (s *encryptedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if encryption.Covers(name) {
		return nil, fmt.Errorf("%s is encrypted and cannot be reopened for writing: %w", name, errors.ErrUnsupported)
	}
	return s.FS.OpenReadWrite(name, category, opts...)
}

// corruption wraps encryption.ErrDamaged so that Pebble recognizes it as corruption.
func corruption(err error) error {
	if errors.Is(err, encryption.ErrDamaged) {
		return fmt.Errorf("%w: %w", pebble.ErrCorruption, err)
	}
	return err
}

// sizedInfo is file information with the plaintext size.
type sizedInfo struct {
	vfs.FileInfo
	size int64
}

// Size returns the plaintext size.
func (i sizedInfo) Size() int64 { return i.size }

func statContent(raw encryption.Raw, size int64) (vfs.FileInfo, error) {
	f, ok := raw.(vfs.File)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	info, err := f.Stat()
	return sizedInfo{info, size}, err
}

// encryptedFile is an encrypted file opened for reading.
type encryptedFile struct {
	*encryption.File
	at int64
}

// Read implements io.Reader.
func (f *encryptedFile) Read(p []byte) (int, error) {
	n, err := f.ReadAt(p, f.at)
	f.at += int64(n)
	if n > 0 && errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// ReadAt implements io.ReaderAt.
func (f *encryptedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if err == nil || errors.Is(err, io.EOF) {
		return n, err
	}
	return n, corruption(err)
}

// Stat describes the file.
func (f *encryptedFile) Stat() (vfs.FileInfo, error) {
	size, err := f.Size()
	if err != nil {
		return nil, corruption(err)
	}
	return statContent(f.Raw(), size)
}

// Prefetch asks the operating system to read ahead. Plaintext offsets are close enough to file
// offsets for this purpose.
func (f *encryptedFile) Prefetch(offset, length int64) error {
	if raw, ok := f.Raw().(vfs.File); ok {
		return raw.Prefetch(offset, length)
	}
	return nil
}

// Fd returns vfs.InvalidFd, because reads from the descriptor would bypass decryption.
func (*encryptedFile) Fd() uintptr                        { return vfs.InvalidFd }
func (*encryptedFile) Write([]byte) (int, error)          { return 0, errors.ErrUnsupported }
func (*encryptedFile) WriteAt([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }
func (*encryptedFile) Preallocate(int64, int64) error     { return errors.ErrUnsupported }
func (*encryptedFile) Sync() error                        { return errors.ErrUnsupported }
func (*encryptedFile) SyncData() error                    { return errors.ErrUnsupported }
func (*encryptedFile) SyncTo(int64) (bool, error)         { return false, errors.ErrUnsupported }

// encryptedWriter is an encrypted file that is being written.
type encryptedWriter struct{ *encryption.Writer }

// Read is not supported.
func (*encryptedWriter) Read([]byte) (int, error) { return 0, errors.ErrUnsupported }

// Stat describes the file.
func (w *encryptedWriter) Stat() (vfs.FileInfo, error) { return statContent(w.Raw(), w.Size()) }

// SyncData calls Sync, which already skips metadata where possible.
func (w *encryptedWriter) SyncData() error { return w.Sync() }

// SyncTo starts writeback of the first length bytes. It does not guarantee durability.
func (w *encryptedWriter) SyncTo(length int64) (fullSync bool, err error) {
	if raw, ok := w.Raw().(vfs.File); ok {
		_, err = raw.SyncTo(length)
	}
	return false, err
}

// Fd returns the underlying descriptor. Pebble uses SyncTo only if there is one.
func (w *encryptedWriter) Fd() uintptr {
	if raw, ok := w.Raw().(vfs.File); ok {
		return raw.Fd()
	}
	return vfs.InvalidFd
}

// Preallocate reserves space in the file.
func (w *encryptedWriter) Preallocate(offset, length int64) error {
	if raw, ok := w.Raw().(vfs.File); ok {
		return raw.Preallocate(offset, length)
	}
	return nil
}

// Prefetch does nothing.
func (*encryptedWriter) Prefetch(int64, int64) error { return nil }
