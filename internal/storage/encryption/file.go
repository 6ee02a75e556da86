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
)

// Raw is a file as the disk has it. What is only read needs no more than ReadAt and Close.
type Raw interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Sync() error
}

// Opener opens a file for reading and returns its size.
type Opener func() (Raw, int64, error)

// Covers reports whether a file with this name has states or log entries. Others are never
// encrypted.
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

// boundName returns the name that a file is bound to. The engine writes its options to a
// temporary file, which it then renames.
func boundName(path string) string {
	name := filepath.Base(path)
	if number, ok := strings.CutSuffix(name, tmpSuffix); ok {
		return optionsPrefix + number
	}
	return name
}

// content is what a file holds.
type content interface {
	io.ReaderAt
	length() (int64, error)
}

type plain struct {
	io.ReaderAt
	size int64
}

func (p plain) length() (int64, error) { return p.size, nil }

// File is open for reading, encrypted or not. It is safe for concurrent use.
type File struct {
	keys   *Keys
	path   string
	opener Opener

	mu      sync.RWMutex // held while the file is opened anew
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

// OpenWith opens the file at path by open, perhaps again when its bytes are renewed.
func (k *Keys) OpenWith(path string, open Opener) (*File, error) {
	f := &File{keys: k, path: path, opener: open}
	if k == nil {
		return f, f.reopen()
	}
	k.names.RLock() // so that no other file takes its place before it is known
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

// reopen reads what is at the path now. After an error it goes on with what it had.
func (f *File) reopen() error {
	raw, size, err := f.opener()
	if err != nil {
		return err
	}
	c, err := f.keys.unseal(f.path, raw, size)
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

// unseal returns what raw holds.
func (k *Keys) unseal(path string, raw Raw, size int64) (content, error) {
	if !Covers(path) {
		return plain{raw, size}, nil
	}
	h, err := readHeader(raw)
	if err != nil {
		return nil, err
	}
	if !h.sealed() {
		switch _, mayBePlain := k.findOrNone(nil); {
		case mayBePlain:
			return plain{raw, size}, nil
		case h == header{}: // a crash left nothing of it
			return plain{raw, 0}, nil
		}
		return nil, fmt.Errorf("%w: it is not encrypted, and all files of this node are", ErrDamaged)
	}
	key, _ := k.findOrNone(h.key())
	if key == nil {
		return nil, fmt.Errorf("%w: it needs a key that this node does not have", ErrDamaged)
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

// findOrNone is find, also without keys.
func (k *Keys) findOrNone(id []byte) (key []byte, plain bool) {
	if k == nil {
		return nil, true
	}
	return k.find(id)
}

// readHeader returns the beginning of a file, with zeros after its end.
func readHeader(raw io.ReaderAt) (h header, err error) {
	if _, err = raw.ReadAt(h[:], 0); errors.Is(err, io.EOF) {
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

// Size returns how many bytes the content has.
func (f *File) Size() (int64, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.content.length()
}

// Raw returns the file as the disk has it now.
func (f *File) Raw() Raw {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.raw
}

// Close closes the file.
func (f *File) Close() error {
	if k := f.keys; k != nil {
		k.names.RLock() // else it may be about to be opened again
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

// Size returns how many bytes the content of the file at path has.
func (k *Keys) Size(files disk.FS, path string) (int64, error) {
	f, err := k.Open(files, path)
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	return size, errors.Join(err, f.Close())
}

// Removing calls remove, which removes files, while none of them is replaced.
func (k *Keys) Removing(remove func() error) error {
	if k != nil {
		k.names.RLock()
		defer k.names.RUnlock()
	}
	return remove()
}
