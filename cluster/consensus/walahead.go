// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import "github.com/hawserdb/hawser/internal/storage/disk"

const (
	// prezeroBytes is the number of zeros written after an append that reaches unwritten space.
	prezeroBytes = 128 << 10
	// pageBytes is the maximum size of one write of zeros. Linux caches a longer write in one large
	// page, and treats the whole page as dirty when an append changes part of it.
	pageBytes = 4 << 10
	// maxPrezeroAppend is the size of the largest append that is followed by zeros. For larger
	// appends, the fsync is a small part of the cost.
	maxPrezeroAppend = 64 << 10
)

// prezeroFile is a preallocated file that one goroutine appends to. After a short append it writes
// zeros into the following space, which reads as zeros anyway. Later appends then overwrite written
// blocks, so their fsync does not wait for the file system's journal and takes half as long.
type prezeroFile struct {
	disk.File
	size int64
	// written is the end offset of the space that has been written at least once.
	written int64
	// skipUntil is the offset up to which no zeros are written, because a long append came shortly
	// before. The next part of a large state would overwrite the zeros, so the space would be
	// written twice.
	skipUntil int64
	// isSynced reports whether the file has had a full sync, covering its size and, for a new file,
	// its name.
	isSynced bool
	// syncName makes the name of a new file durable. It is nil for an existing file.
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
		// Align to a page boundary, because the append may end in the middle of a page.
		piece := min(pageBytes-f.written%pageBytes, end-f.written)
		if _, err := f.File.WriteAt(zeros[:piece], f.written); err != nil {
			return 0, err
		}
		f.written += piece
	}
	return n, nil
}

// zeros must not be modified.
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
