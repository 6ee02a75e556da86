// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"errors"
	"io"
	"sync"

	"github.com/hawserdb/hawser/internal/storage/iofault"
)

const (
	blockSize  = 16 << 10
	recordSize = blockSize + overhead
	// readBlocks is the maximum number of blocks per read.
	readBlocks = 16
)

// tableWriter writes fixed-size encrypted blocks. It rewrites a partial last block when more data
// arrives.
type tableWriter struct {
	out     io.WriterAt
	aead    aead
	count   uint64
	block   int64  // index of the current block
	data    []byte // plaintext of the current block
	scratch []byte
	// isWritten is set if the current block has been written to the file with the flag that marks
	// it as the file's last block.
	isWritten bool
}

func newTableWriter(out io.WriterAt, with aead) *tableWriter {
	return &tableWriter{out: out, aead: with, data: make([]byte, 0, blockSize), scratch: make([]byte, 0, recordSize)}
}

// Write implements io.Writer.
func (w *tableWriter) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		if len(w.data) == blockSize {
			if err := w.seal(false); err != nil {
				return 0, err
			}
			w.block++
			w.data = w.data[:0]
		}
		n := min(len(rest), blockSize-len(w.data))
		w.data, rest = append(w.data, rest[:n]...), rest[n:]
		w.isWritten = false
	}
	return len(p), nil
}

// finish writes the current block and marks it as the last one.
func (w *tableWriter) finish() error {
	if w.isWritten {
		return nil
	}
	err := w.seal(true)
	w.isWritten = err == nil
	return err
}

func (w *tableWriter) seal(last bool) error {
	w.count++
	w.scratch = appendRecord(w.scratch[:0], w.aead, w.count, w.block, w.data, last)
	_, err := w.out.WriteAt(w.scratch, blockOffset(w.block))
	return err
}

func blockOffset(block int64) int64 { return int64(headerSize) + block*recordSize }

// table reads fixed-size encrypted blocks. It is safe for concurrent use.
type table struct {
	in   io.ReaderAt
	aead aead
	size int64 // plaintext length
}

var errShort = errors.Join(ErrDamaged, io.ErrUnexpectedEOF)

// tableSize returns the plaintext length of an encrypted table file of size bytes.
func tableSize(size int64) (int64, error) {
	records := size - int64(headerSize)
	rest := records % recordSize
	if records < overhead || rest > 0 && rest < overhead {
		return 0, errShort
	}
	if rest > 0 {
		rest -= overhead
	}
	return records/recordSize*blockSize + rest, nil
}

var buffers = sync.Pool{New: func() any { b := make([]byte, readBlocks*recordSize); return &b }}

// ReadAt implements io.ReaderAt.
func (t *table) ReadAt(p []byte, off int64) (n int, err error) {
	if off < 0 {
		return 0, errors.New("offset is negative")
	}
	buf, _ := buffers.Get().(*[]byte)
	defer buffers.Put(buf)
	for n < len(p) && off < t.size {
		k, err := t.read(p[n:], off, *buf)
		if err != nil {
			return n, err
		}
		n, off = n+k, off+int64(k)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// read fills as much of p as it can from at most readBlocks blocks.
func (t *table) read(p []byte, off int64, buf []byte) (n int, err error) {
	end := min(off+int64(len(p)), t.size)
	first := off / blockSize
	blocks := min((end-1)/blockSize-first+1, readBlocks)
	buf = buf[:min(blocks*recordSize, blockOffset(t.last())+overhead+t.size-t.last()*blockSize-blockOffset(first))]
	if got, err := t.in.ReadAt(buf, blockOffset(first)); got < len(buf) {
		if err == nil || iofault.IsEnd(err) {
			err = ErrDamaged
		}
		return 0, err
	}
	for block := first; len(buf) > 0; block++ {
		record := buf[:min(len(buf), recordSize)]
		data, last, err := openRecord(t.aead, record, block)
		if err == nil && last != (block == t.last()) {
			err = ErrDamaged
		}
		if err != nil {
			return 0, err
		}
		n += copy(p[n:], data[off+int64(n)-block*blockSize:])
		buf = buf[len(record):]
	}
	return n, nil
}

// last returns the index of the last block.
func (t *table) last() int64 { return max(0, (t.size-1)/blockSize) }

func (t *table) length() (int64, error) { return t.size, nil }

// readIntactPrefix passes each intact leading block of a truncated table to take.
func readIntactPrefix(in io.ReaderAt, with aead, take func([]byte) error) error {
	record := make([]byte, recordSize)
	for block := int64(0); ; block++ {
		n, err := in.ReadAt(record, blockOffset(block))
		if err != nil && !iofault.IsEnd(err) {
			return err
		}
		data, last, err := openRecord(with, record[:n], block)
		if err != nil {
			return nil //nolint:nilerr // a block that cannot be decrypted marks the point where the file was cut off
		}
		if err := take(data); err != nil || last {
			return err
		}
	}
}
