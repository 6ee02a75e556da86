// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// walFS stores WAL segments on the node's file system.
type walFS struct{ files disk.FS }

// ListDir implements types.VFS.
func (v walFS) ListDir(dir string) ([]string, error) {
	entries, err := v.files.ReadDir(dir)
	var names []string
	for _, e := range entries {
		if !e.IsDir() && disk.IsLogSegment(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Create implements types.VFS. The file and its name are durable after its first sync.
func (v walFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := v.files.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	err = f.Allocate(int64(size))
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINTR) {
		err = f.Truncate(int64(size))
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &prezeroFile{File: f, size: int64(size), syncName: func() error { return disk.SyncDir(v.files, dir) }}, nil
}

// OpenWriter implements types.VFS. Any data after the first append position is left over from an
// append that a crash interrupted. The first append clears it.
func (v walFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := v.files.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &prezeroFile{File: f, size: info.Size(), mayHaveLeftovers: true}, nil
}

// OpenReader implements types.VFS.
func (v walFS) OpenReader(dir, name string) (types.ReadableFile, error) {
	return disk.Open(v.files, filepath.Join(dir, name))
}

// Delete implements types.VFS.
func (v walFS) Delete(dir, name string) error {
	if err := v.files.Remove(filepath.Join(dir, name)); err != nil {
		return err
	}
	return disk.SyncDir(v.files, dir)
}

const (
	// prezeroBytes is the number of zeros written after an append that reaches unwritten space.
	prezeroBytes = 128 << 10
	// pageBytes is the maximum size of one write of zeros. Linux caches a longer write in one large
	// page, and treats the whole page as dirty when an append changes part of it.
	pageBytes = 4 << 10
	// maxPrezeroAppend is the size of the largest log append after which the following space in the
	// file is filled with zeros, to make later fsyncs cheaper. For larger appends, the fsync is a
	// small part of the cost.
	maxPrezeroAppend = 64 << 10
)

// prezeroFile is a preallocated file that one goroutine appends to. After a short append it writes
// zeros into the following space, which reads as zeros anyway. Later appends then overwrite written
// blocks, so their fsync does not wait for the file system's journal and takes half as long.
//
// A short entry thus costs the disk twice its size, and copy-on-write file systems gain nothing.
// Zeroing a whole file would slow down the first start. Reusing old files is unsafe, because
// raft-wal would mistake their old entries for new ones.
type prezeroFile struct {
	disk.File
	size int64
	// written is the end offset of the space that has been written at least once.
	written int64
	// skipUntil is the offset up to which no zeros are written. It is set after a long append,
	// which is probably one part of a large state. The next part would overwrite the zeros, so the
	// space would be written twice.
	skipUntil int64
	// isSynced reports whether the file has had a full sync, covering its size and, for a new file,
	// its name.
	isSynced bool
	// syncName makes the name of a new file durable. It is nil for an existing file.
	syncName func() error
	// mayHaveLeftovers is set for an existing file until its first append.
	mayHaveLeftovers bool
}

// clearLeftovers makes the file durably hold only zeros from off onwards. Otherwise raft-wal could read
// leftovers as the start of a later append, and so accept a torn one without checking it.
//
// It writes nothing if there are no leftovers. Truncating the file would give up its reserved space.
func (f *prezeroFile) clearLeftovers(off int64) error {
	defer f.Uncache() // long reads also create large pages; see pageBytes
	buffer, isChanged := make([]byte, prezeroBytes), false
	for ; off < f.size; off += prezeroBytes {
		piece := buffer[:min(prezeroBytes, f.size-off)]
		if _, err := f.ReadAt(piece, off); err != nil {
			return err
		}
		if bytes.Count(piece, []byte{0}) == len(piece) {
			continue
		}
		clear(piece)
		if _, err := f.File.WriteAt(piece, off); err != nil {
			return err
		}
		isChanged = true
	}
	if !isChanged {
		return nil
	}
	return f.Sync()
}

// WriteAt implements io.WriterAt.
func (f *prezeroFile) WriteAt(p []byte, off int64) (int, error) {
	if f.mayHaveLeftovers {
		if err := f.clearLeftovers(off); err != nil {
			return 0, fmt.Errorf("clear the unused end of the log file: %w", err)
		}
		f.mayHaveLeftovers = false
	}
	n, err := f.File.WriteAt(p, off)
	end := off + int64(n)
	if err != nil || end <= f.written {
		return n, err
	}
	f.written = end
	if len(p) > maxPrezeroAppend {
		f.skipUntil = end + maxPrezeroAppend
	}
	if end < f.skipUntil {
		return n, nil
	}
	for end = min(end+prezeroBytes, f.size); f.written < end; {
		// Align to a page boundary, because the append may end in the middle of a page.
		piece := min(pageBytes-f.written%pageBytes, end-f.written)
		if _, err := f.File.WriteAt(zeros[:piece], f.written); err != nil {
			return 0, err
		}
		f.written += piece
	}
	return n, nil
}

// zeros is a shared page of zero bytes. It must not be modified.
var zeros [pageBytes]byte

// Sync implements types.WritableFile.
func (f *prezeroFile) Sync() error {
	if f.isSynced {
		return f.Datasync()
	}
	err := f.File.Sync()
	if err == nil && f.syncName != nil {
		err = f.syncName()
	}
	f.isSynced = err == nil
	return err
}

// encryptedVFS encrypts the WAL's files. Only the process that created an encrypted file may write
// to it, so each open of the log starts a new segment; see finishRotation.
type encryptedVFS struct {
	types.VFS
	keys *encryption.Keys
}

// Create implements types.VFS. It allocates extra space for the encryption overhead.
func (v encryptedVFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	return v.keys.CreateWith(filepath.Join(dir, name), func(path string) (encryption.Raw, error) {
		return v.VFS.Create(filepath.Dir(path), filepath.Base(path), size+size/32)
	})
}

// OpenReader implements types.VFS.
func (v encryptedVFS) OpenReader(dir, name string) (types.ReadableFile, error) {
	return v.keys.OpenWith(filepath.Join(dir, name), func() (encryption.Raw, int64, error) {
		f, err := v.VFS.OpenReader(dir, name)
		return readOnly{f}, 0, err
	})
}

// OpenWriter implements types.VFS. It returns a read-only file, because existing segments are never
// appended to.
func (v encryptedVFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := v.OpenReader(dir, name)
	if err != nil {
		return nil, err
	}
	return readOnly{f}, nil
}

// Delete implements types.VFS.
func (v encryptedVFS) Delete(dir, name string) error {
	return v.keys.Removing(func() error { return v.VFS.Delete(dir, name) })
}

// readOnly is a file that rejects writes.
type readOnly struct{ types.ReadableFile }

// WriteAt always returns an error.
func (readOnly) WriteAt([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }

// Sync does nothing.
func (readOnly) Sync() error { return nil }

// dropEmpty removes an empty newest segment that cannot be appended to, so that raft-wal recreates it.
// It returns an error if the end marker shows that the segment has entries that cannot be read.
func dropEmpty(files disk.FS, filer *segment.Filer, dir string, newest types.SegmentInfo) error {
	b, err := disk.ReadFile(files, filepath.Join(dir, markFile))
	if err != nil {
		return err
	}
	at, err := decodeMark(b)
	if err != nil {
		return damaged(filepath.Join(dir, markFile), "%w", err)
	}
	if at.index >= newest.BaseIndex {
		return damaged(filepath.Join(dir, segment.FileName(newest)), "entry %d was stored, but no entry can be read", at.index)
	}
	return filer.Delete(newest.BaseIndex, newest.ID)
}

// checkKeys returns an error if keys are set for a log store that does not support encryption.
func (c Config) checkKeys() error {
	if c.Keys != nil && c.LogStore == LogBoltDB {
		return fmt.Errorf("consensus config: a log of kind %q cannot be encrypted", c.LogStore)
	}
	return nil
}
