// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package catchup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

func (f *fetcher) manifestPath() string { return filepath.Join(f.dir, "manifest") }

// readManifest returns the manifest of the current fetch, or nil if there is no usable one.
func (f *fetcher) readManifest() *Manifest {
	b, err := disk.ReadFile(f.fs, f.manifestPath())
	if err != nil {
		return nil
	}
	m, err := decodeManifest(b)
	if err != nil {
		return nil
	}
	return m
}

// begin prepares to fetch the checkpoint with manifest m. It removes the files that m does not
// share with the previous manifest, have, and then stores m. The files that remain may be
// incomplete.
func (f *fetcher) begin(have, m *Manifest) error {
	if err := f.makeFiles(); err != nil {
		return err
	}
	entries, err := f.fs.ReadDir(f.files())
	if err != nil {
		return err
	}
	for _, e := range entries {
		if shared(have, m, e.Name()) {
			continue
		}
		delete(f.verified, e.Name())
		if err := f.fs.RemoveAll(filepath.Join(f.files(), e.Name())); err != nil {
			return err
		}
	}
	if have != nil && have.Source == m.Source && have.Sum() == m.Sum() {
		return nil
	}
	if have == nil { // switch to a new encryption key, because the new files may reuse the names of earlier files
		if err := f.keys.Next(); err != nil {
			return err
		}
	}
	if err := f.step("clear"); err != nil {
		return err
	}
	if err := disk.WriteFile(f.fs, f.manifestPath(), m.encode()); err != nil {
		return err
	}
	return f.step("manifest")
}

// shared reports whether both manifests list an identical file with this name.
func shared(a, b *Manifest, name string) bool {
	if a == nil {
		return false
	}
	i, ok := findFile(a.Files, name)
	j, both := findFile(b.Files, name)
	return ok && both && a.Files[i] == b.Files[j]
}

func (f *fetcher) makeFiles() error {
	if f.verified == nil {
		f.verified = map[string]File{}
	}
	if err := f.fs.MkdirAll(f.files(), 0o700); err != nil {
		return err
	}
	// Remove any lock file that the engine left behind.
	if err := f.fs.Remove(filepath.Join(f.files(), lockName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return errors.Join(disk.SyncDir(f.fs, f.dir), disk.SyncDir(f.fs, filepath.Dir(f.dir)))
}

func (f *fetcher) syncFiles() error { return disk.SyncDir(f.fs, f.files()) }

// remove deletes the fetch directory, starting with the manifest.
func (f *fetcher) remove() error {
	f.verified = nil
	f.progress.Store(nil)
	return errors.Join(f.fs.RemoveAll(f.manifestPath()), f.fs.RemoveAll(f.dir))
}

// fetchFile fetches the missing part of one file and verifies the whole file. If the bytes already on
// disk are wrong, as after a power failure, it fetches the file again.
func (f *fetcher) fetchFile(ctx context.Context, t *transfer) error {
	path := filepath.Join(f.files(), t.file.Name)
	if f.isVerified(t.file) {
		if size, err := f.keys.Size(f.fs, path); err == nil && size == t.file.Size {
			f.advance(size)
			return nil
		}
	}
	f.setVerified(t.file, false)
	err := f.fill(ctx, t)
	if errors.Is(err, errBadPrefix) {
		if err = f.fs.Remove(path); err == nil {
			err = f.fill(ctx, t)
		}
	}
	if errors.Is(err, errWrongBytes) {
		err = errors.Join(err, f.fs.Remove(path))
	}
	if err != nil {
		return err
	}
	f.setVerified(t.file, true)
	return f.step("file")
}

func (f *fetcher) isVerified(file *File) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.verified[file.Name] == *file
}

func (f *fetcher) setVerified(file *File, isVerified bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if isVerified {
		f.verified[file.Name] = *file
	} else {
		delete(f.verified, file.Name)
	}
}

var (
	// errBadPrefix means that a resumed file does not match its checksum.
	errBadPrefix  = errors.New("the previously fetched data is damaged")
	errWrongBytes = errors.New("the checksum does not match")
)

// fill fetches the missing end of a file, and verifies the whole file.
func (f *fetcher) fill(ctx context.Context, t *transfer) (err error) {
	file := t.file
	sum := sha256.New()
	dst, offset, err := f.resume(file, sum)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	at := offset
	f.advance(offset)
	take := func(b []byte) error {
		if int64(len(b)) > file.Size-at {
			return errTooMuch
		}
		if _, err := dst.Write(b); err != nil {
			return err
		}
		_, _ = sum.Write(b)
		at += int64(len(b))
		f.received.Add(int64(len(b)))
		f.advance(int64(len(b)))
		return f.step("chunk")
	}
	if at < file.Size {
		if err := f.read(ctx, t, at, take); err != nil {
			return err
		}
	}
	switch got := [sha256.Size]byte(sum.Sum(nil)); {
	case at < file.Size:
		return fmt.Errorf("received %d of %d bytes: %w", at, file.Size, io.ErrUnexpectedEOF)
	case got == file.Sum:
		return dst.Sync()
	case offset > 0:
		f.advance(-at)
		return errBadPrefix
	}
	return fmt.Errorf("the %d bytes received do not match %s: %w", file.Size, file.Name, errWrongBytes)
}

// read reads a file from the source, starting at offset. It fails if all transfers stall.
func (f *fetcher) read(ctx context.Context, t *transfer, offset int64, take func([]byte) error) error {
	t.stall.beginRead()
	defer t.stall.endRead()
	last := time.Now()
	return f.remote.Read(ctx, t.manifest.Source, t.manifest.ID, t.file.Name, offset, func(b []byte) error {
		t.stall.received()
		t.longestWait = max(t.longestWait, time.Since(last))
		t.chunks++
		last = time.Now()
		return take(b)
	})
}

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
	dst, err := f.keys.Resume(f.fs, path, filepath.Join(f.dir, "part-"+file.Name), counted)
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

// Sync syncs the file, because a process that crashed may have written the file without syncing it.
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
