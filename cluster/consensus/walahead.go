// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import "github.com/hawserdb/hawser/internal/storage/disk"

const (
	// prezeroBytes is how many zeros follow an append that reaches bytes which were never written.
	prezeroBytes = 128 << 10
	// pageBytes is how many zeros one write has. Linux keeps the bytes of a longer write in one large
	// page, and counts the whole page as written when an append changes a part of it.
	pageBytes = 4 << 10
	// maxPrezeroAppend is the longest append that zeros follow: of longer ones the fsync is a small part.
	maxPrezeroAppend = 64 << 10
)

// prezeroFile is a file of size bytes, to which one goroutine appends. It writes zeros behind short
// appends, where a reader finds zeros anyway. The next appends go over space that was written before,
// so that their fsync need not wait for the journal of the file system: it takes half as long.
type prezeroFile struct {
	disk.File
	size int64
	// written is where the bytes end that were written once.
	written int64
	// skipUntil is up to where appends get no zeros, because a long one came shortly before. The next part
	// of a large state would go over the zeros, so that its space is written twice.
	skipUntil int64
	// isSynced is whether the file was synced once, with its size and, if it is new, its name.
	isSynced bool
	// syncName makes the name of a new file durable; nil for a file that is not new.
	syncName func() error
}

// WriteAt implements io.WriterAt.
func (f *prezeroFile) WriteAt(p []byte, off int64) (int, error) {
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
		// Up to the end of a page: the appended bytes end somewhere in theirs.
		piece := min(pageBytes-f.written%pageBytes, end-f.written)
		if _, err := f.File.WriteAt(zeros[:piece], f.written); err != nil {
			return 0, err
		}
		f.written += piece
	}
	return n, nil
}

// zeros are never changed.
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
