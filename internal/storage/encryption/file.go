// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/iofault"
)

// Raw is the underlying file on disk. A read-only file only needs ReadAt and Close to work.
type Raw interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Sync() error
}

// Opener opens a file for reading and returns its size.
type Opener func() (Raw, int64, error)

// Covers reports whether a file with this name can contain states or log entries. Other files are
// never encrypted.
func Covers(name string) bool {
	name = filepath.Base(name)
	return isTable(name) || strings.HasSuffix(name, ".wal") || strings.HasSuffix(name, tmpSuffix) ||
		strings.HasPrefix(name, "MANIFEST-") || strings.HasPrefix(name, optionsPrefix)
}

func isTable(name string) bool {
	return strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob")
}

func kindOf(path string) byte {
	if isTable(path) {
		return kindTable
	}
	return kindStream
}

const (
	tmpSuffix     = ".dbtmp"
	optionsPrefix = "OPTIONS-"
)

// boundName returns the file name from which a file's encryption key is derived. For the engine's
// temporary options file, this is the name that the file gets when it is renamed.
func boundName(path string) string {
	name := filepath.Base(path)
	if number, ok := strings.CutSuffix(name, tmpSuffix); ok {
		return optionsPrefix + number
	}
	return name
}

// content is the plaintext of a file.
type content interface {
	io.ReaderAt
	length() (int64, error)
}

type plain struct {
	io.ReaderAt
	size int64
}

func (p plain) length() (int64, error) { return p.size, nil }

// File reads a file that may or may not be encrypted. It is safe for concurrent use.
type File struct {
	keys   *Keys
	path   string
	opener Opener

	mu      sync.RWMutex // locked for writing while the file is reopened
	raw     Raw
	content content
}

// Open opens the file at path.
func (k *Keys) Open(files disk.FS, path string) (*File, error) {
	return k.OpenWith(path, func() (Raw, int64, error) {
		f, err := disk.Open(files, path)
		if err != nil {
			return nil, 0, err
		}
		info, err := f.Stat()
		if err != nil {
			return nil, 0, errors.Join(err, f.Close())
		}
		return f, info.Size(), nil
	})
}

// OpenWith opens the file at path by calling open. It calls open again whenever the file is
// re-encrypted.
func (k *Keys) OpenWith(path string, open Opener) (*File, error) {
	f := &File{keys: k, path: path, opener: open}
	if k == nil {
		return f, f.reopen()
	}
	k.names.RLock() // keep re-encryption from replacing the file before this reader is registered
	defer k.names.RUnlock()
	if err := f.reopen(); err != nil {
		return nil, err
	}
	k.open.Lock()
	defer k.open.Unlock()
	path = filepath.Clean(path)
	if k.open.files[path] == nil {
		k.open.files[path] = map[*File]struct{}{}
	}
	k.open.files[path][f] = struct{}{}
	return f, nil
}

// reopen switches to the file that is currently at f.path. If that file cannot be opened, f keeps
// the previous one.
func (f *File) reopen() error {
	raw, size, err := f.opener()
	if err != nil {
		return err
	}
	c, err := f.keys.decrypt(f.path, raw, size)
	if err != nil {
		return errors.Join(fmt.Errorf("%s: %w", f.path, err), raw.Close())
	}
	f.mu.Lock()
	before := f.raw
	f.raw, f.content = raw, c
	f.mu.Unlock()
	if before != nil {
		return before.Close()
	}
	return nil
}

// decrypt returns a reader for the plaintext of raw.
func (k *Keys) decrypt(path string, raw Raw, size int64) (content, error) {
	if !Covers(path) {
		return plain{raw, size}, nil
	}
	h, err := readHeader(raw)
	if err != nil {
		return nil, err
	}
	if !h.isEncrypted() {
		switch _, mayBePlain := k.findOrNone(nil); {
		case mayBePlain:
			return plain{raw, size}, nil
		case h == header{}: // a crash left the file empty
			return plain{raw, 0}, nil
		}
		return nil, fmt.Errorf("%w: the file is not encrypted, but this node encrypts all files", ErrDamaged)
	}
	key, _ := k.findOrNone(h.key())
	if key == nil {
		return nil, fmt.Errorf("%w: the file requires a key that this node does not have", ErrDamaged)
	}
	if h.kind() != kindOf(path) {
		return nil, ErrDamaged
	}
	with := h.aead(key, boundName(path))
	if h.kind() == kindStream {
		return newStream(raw, with, false), nil
	}
	size, err = tableSize(size)
	return &table{in: raw, aead: with, size: size}, err
}

// findOrNone is like find but allows a nil receiver.
func (k *Keys) findOrNone(id []byte) (key []byte, plain bool) {
	if k == nil {
		return nil, true
	}
	return k.find(id)
}

// readHeader reads the header of a file, padded with zeros if the file is shorter.
func readHeader(raw io.ReaderAt) (h header, err error) {
	if _, err = raw.ReadAt(h[:], 0); iofault.IsEnd(err) {
		err = nil
	}
	return h, err
}

// ReadAt implements io.ReaderAt.
func (f *File) ReadAt(p []byte, off int64) (int, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	n, err := f.content.ReadAt(p, off)
	if errors.Is(err, ErrDamaged) {
		err = fmt.Errorf("%s at %d: %w", f.path, off, err)
	}
	return n, err
}

// Size returns the length of the plaintext.
func (f *File) Size() (int64, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.content.length()
}

// Raw returns the current underlying file.
func (f *File) Raw() Raw {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.raw
}

// Close closes the file.
func (f *File) Close() error {
	if k := f.keys; k != nil {
		k.names.RLock() // prevents a concurrent reopen
		defer k.names.RUnlock()
		path := filepath.Clean(f.path)
		k.open.Lock()
		delete(k.open.files[path], f)
		if len(k.open.files[path]) == 0 {
			delete(k.open.files, path)
		}
		k.open.Unlock()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.raw.Close()
}

// Size returns the plaintext length of the file at path.
func (k *Keys) Size(files disk.FS, path string) (int64, error) {
	f, err := k.Open(files, path)
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	return size, errors.Join(err, f.Close())
}

// Removing calls remove, which deletes files, and blocks re-encryption from replacing any file
// until it returns.
func (k *Keys) Removing(remove func() error) error {
	if k != nil {
		k.names.RLock()
		defer k.names.RUnlock()
	}
	return remove()
}
