// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Creator creates an empty file.
type Creator func(path string) (Raw, error)

// Writer writes a new file sequentially. Write, Sync and Close must not be called concurrently, but
// other goroutines may read at the same time.
type Writer struct {
	keys   *Keys
	path   string
	create Creator

	// mu is held while the file is modified.
	mu       sync.Mutex
	isClosed bool
	err      error // once set, all writes fail
	at       int64 // plaintext bytes written
	table    *tableWriter

	// swap is write-locked while raw is replaced.
	swap   sync.RWMutex
	raw    Raw
	stream *stream
}

// Create creates the file at path, which must not exist.
func (k *Keys) Create(files disk.FS, path string) (*Writer, error) {
	return k.CreateWith(path, creator(files))
}

func creator(files disk.FS) Creator {
	return func(path string) (Raw, error) { return files.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600) }
}

// CreateWith creates the file at path by calling create. Re-encryption may call create again for a
// replacement file.
func (k *Keys) CreateWith(path string, create Creator) (*Writer, error) {
	if k == nil {
		return k.create(path, path, create)
	}
	k.mu.RLock() // hold the lock until the file's header names its key and Renew can find the writer
	defer k.mu.RUnlock()
	w, err := k.create(path, path, create)
	if err == nil {
		k.open.Lock()
		k.open.writers[filepath.Clean(path)] = w
		k.open.Unlock()
	}
	return w, err
}

// create creates a file at path. It derives the file's encryption key from the file name in place,
// which may differ from path. The caller must hold k.mu for reading.
func (k *Keys) create(path, place string, create Creator) (*Writer, error) {
	raw, err := create(path)
	if err != nil {
		return nil, err
	}
	w := &Writer{keys: k, path: place, create: create, raw: raw}
	if k == nil || !Covers(place) {
		return w, nil
	}
	key := k.ring.Keys[len(k.ring.Keys)-1]
	h := newHeader(kindOf(place), key.ID)
	if _, err := raw.WriteAt(h[:], 0); err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	if with := h.aead(key.Key, boundName(place)); h.kind() == kindTable {
		w.table = newTableWriter(raw, with)
	} else {
		w.stream = newStream(raw, with, true)
	}
	return w, nil
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.write(p)
}

func (w *Writer) write(p []byte) (n int, err error) {
	switch {
	case w.err != nil:
		return 0, w.err
	case w.table != nil:
		n, err = w.table.Write(p)
	case w.stream != nil:
		if err = w.stream.write(p); err == nil {
			n = len(p)
		}
	default:
		n, err = w.raw.WriteAt(p, w.at)
	}
	w.at += int64(n)
	return n, err
}

// WriteAt is like Write. off must be the current end of the file.
func (w *Writer) WriteAt(p []byte, off int64) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if off != w.at {
		return 0, fmt.Errorf("%s: write at %d, but the file ends at %d", w.path, off, w.at)
	}
	return w.write(p)
}

// ReadAt implements io.ReaderAt. Only encrypted streams support it.
func (w *Writer) ReadAt(p []byte, off int64) (int, error) {
	w.swap.RLock()
	defer w.swap.RUnlock()
	if w.stream == nil {
		return 0, errors.ErrUnsupported
	}
	return w.stream.ReadAt(p, off)
}

// Size returns the number of plaintext bytes written.
func (w *Writer) Size() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.at
}

// Raw returns the current underlying file.
func (w *Writer) Raw() Raw {
	w.swap.RLock()
	defer w.swap.RUnlock()
	return w.raw
}

// Sync makes the written data durable.
func (w *Writer) Sync() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return w.err
	}
	if w.table != nil {
		if err := w.table.finish(); err != nil {
			return err
		}
	}
	if data, ok := w.raw.(interface{ SyncData() error }); ok {
		return data.SyncData()
	}
	return w.raw.Sync()
}

// Close finishes and closes the file without syncing it.
func (w *Writer) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isClosed = true
	defer w.unregister() // unregister only after the last write, because Renew then treats the file as complete
	var err error
	if w.table != nil && w.err == nil {
		err = w.table.finish()
	}
	if space, ok := w.raw.(interface{ Truncate(int64) error }); ok && w.stream != nil {
		err = space.Truncate(w.stream.end) // release preallocated space
	}
	return errors.Join(err, w.raw.Close())
}

// unregister removes w from the open writers, so that Renew treats the file as complete.
func (w *Writer) unregister() {
	if k := w.keys; k != nil {
		k.open.Lock()
		defer k.open.Unlock()
		if path := filepath.Clean(w.path); k.open.writers[path] == w {
			delete(k.open.writers, path)
		}
	}
}

// Resume continues an interrupted write of the table at path, and returns a writer positioned after
// the table's intact prefix. It copies that prefix to a new file at path, and also writes it to
// have. The old file is renamed to aside during the copy, and is then removed.
func (k *Keys) Resume(files disk.FS, path, aside string, have io.Writer) (*Writer, error) {
	if err := files.Rename(path, aside); err != nil {
		return nil, err
	}
	old, err := disk.Open(files, aside)
	if err != nil {
		return nil, err
	}
	defer func() { _ = errors.Join(old.Close(), files.Remove(aside)) }()
	w, err := k.Create(files, path)
	if err != nil {
		return nil, err
	}
	h, err := readHeader(old)
	if key, _ := k.find(h.key()); err == nil && h.isEncrypted() && key != nil {
		to := io.MultiWriter(w, have)
		err = readIntactPrefix(old, h.aead(key, boundName(path)), func(data []byte) error { _, err := to.Write(data); return err })
	}
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}
