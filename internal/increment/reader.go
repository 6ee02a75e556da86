// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash"
	"io"
	"iter"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/codec/zframe"
	"github.com/hawserdb/hawser/internal/storage/iofault"
)

// Reader reads an increment once, from start to end. It treats the file as untrusted. Errors match
// hawser.ErrCorrupt, match hawser.ErrUnimplemented for a newer format, or come from the file.
type Reader struct {
	in     io.Reader
	header Header
	sum    hash.Hash
	offset int64
	// pending holds the uncompressed bytes that no record has consumed yet.
	pending []byte
}

// NewReader reads the header of an increment.
func NewReader(in io.Reader) (*Reader, error) {
	r := &Reader{in: in, sum: sha256.New()}
	b, err := r.read(headerSize)
	if err == nil {
		r.header, err = parseHeader(b)
	}
	return r, err
}

// Header returns the increment's header.
func (r *Reader) Header() Header { return r.header }

func (r *Reader) read(n uint32) ([]byte, error) {
	b := make([]byte, n)
	got, err := r.fill(b)
	if r.offset += int64(got); err != nil {
		return nil, err
	}
	if got < len(b) {
		return nil, corrupt("the file is truncated at offset %d", r.offset)
	}
	r.sum.Write(b)
	return b, nil
}

// fill reads until b is full or the file ends. Unlike io.ReadFull, it distinguishes the end of the
// file from a reader that fails with io.ErrUnexpectedEOF.
func (r *Reader) fill(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		var k int
		k, err = r.in.Read(b[n:])
		n += k
	}
	switch {
	case n == len(b) || iofault.IsEnd(err):
		return n, nil
	case errors.Is(err, hawser.ErrCorrupt):
		return n, err
	}
	return n, iofault.Wrap(err)
}

// Records returns the records in order. The caller may retain them. The file is known to be complete
// and intact only if the sequence ends without an error.
func (r *Reader) Records() iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for {
			rec, more, err := r.next()
			if err != nil {
				yield(Record{}, err)
			}
			if !more || !yield(rec, nil) {
				return
			}
		}
	}
}

// next returns the next record, and reports whether there is one.
func (r *Reader) next() (rec Record, more bool, err error) {
	for {
		n, k := binary.Uvarint(r.pending)
		if k < 0 || n > maxRecord {
			return rec, false, corrupt("a record before offset %d is too long", r.offset)
		}
		if k > 0 && n <= uint64(len(r.pending)-k) {
			f := codec.Decoder(r.pending[k:][:n])
			r.pending = r.pending[k:][n:]
			if rec.fields(&f); f.End() != nil {
				return rec, false, corrupt("a record before offset %d is invalid", r.offset)
			}
			return rec, true, nil
		}
		payload, err := r.frame()
		if err != nil {
			return rec, false, err
		}
		if len(payload) == 0 {
			return rec, false, r.end()
		}
		r.pending = append(r.pending, payload...)
	}
}

// frame returns the uncompressed payload of the next frame.
func (r *Reader) frame() ([]byte, error) {
	at := r.offset
	head, err := r.read(frameHeaderSize)
	if err != nil {
		return nil, err
	}
	length, size := binary.BigEndian.Uint32(head), binary.BigEndian.Uint32(head[4:])
	if length > size || size > maxFrame {
		return nil, corrupt("the frame at offset %d has an invalid length", at)
	}
	stored, err := r.read(length)
	if err != nil {
		return nil, err
	}
	if record.UpdateChecksum(record.Checksum(head[:8]), stored) != binary.BigEndian.Uint32(head[8:]) {
		return nil, corrupt("the frame at offset %d has a wrong checksum", at)
	}
	if length == size {
		return stored, nil
	}
	payload := make([]byte, size)
	if err := zframe.Unpack(payload, stored); err != nil {
		return nil, corrupt("the frame at offset %d cannot be decompressed: %v", at, err)
	}
	return payload, nil
}

// end checks the bytes after the last frame.
func (r *Reader) end() error {
	want := r.sum.Sum(nil)
	got, err := r.read(sha256.Size)
	switch {
	case err != nil:
		return err
	case !bytes.Equal(got, want):
		return corrupt("the SHA-256 of the file is wrong")
	case len(r.pending) > 0:
		return corrupt("the last record is incomplete")
	}
	n, err := r.fill(make([]byte, 1))
	if n > 0 {
		return corrupt("unexpected bytes after offset %d", r.offset)
	}
	return err
}
