// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/codec/zframe"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	// maxFrame is the max number of uncompressed bytes in a frame. Compressing a frame of this size
	// takes less time than a save.
	maxFrame = 128 << 10
	// frameHeaderSize covers the stored length, the uncompressed length and the checksum.
	frameHeaderSize = 3 * 4
	// maxRecord is the max size of an encoded record.
	maxRecord = 64 << 20
)

// Writer writes an increment. It is not safe for concurrent use, and must not be used after an error.
type Writer struct {
	out io.Writer
	sum hash.Hash
	// recordBytes is the uncompressed size of the records so far.
	recordBytes int64
	// pending holds the bytes of records that are not in a frame yet. The other buffers are reused.
	pending, value, encoded, frame []byte
}

// NewWriter writes the header h to out, and returns a Writer.
func NewWriter(out io.Writer, h Header) (*Writer, error) {
	w := &Writer{out: out, sum: sha256.New()}
	return w, w.write(encodeHeader(h))
}

// Put implements [Put].
func (w *Writer) Put(key Key, users []hawser.AgentID, items ...snapshot.Item) error {
	w.value = appendItems(w.value[:0], items...)
	return w.Append(Record{Key: key, Users: users, Value: w.value})
}

// Append adds a record, and does not retain it.
func (w *Writer) Append(r Record) error {
	f := codec.Encoder(w.encoded[:0])
	r.fields(&f)
	if w.encoded = f.Buffer(); len(w.encoded) > maxRecord {
		return hawser.Errorf(hawser.CodeTooLarge, "increment", "", "a record has %d bytes, the limit is %d; write a full backup", len(w.encoded), maxRecord)
	}
	w.recordBytes += int64(len(w.encoded))
	w.pending = append(binary.AppendUvarint(w.pending, uint64(len(w.encoded))), w.encoded...)
	rest := w.pending
	for ; len(rest) >= maxFrame; rest = rest[maxFrame:] {
		if err := w.writeFrame(rest[:maxFrame]); err != nil {
			return err
		}
	}
	if len(rest) < len(w.pending) {
		w.pending = append(w.pending[:0], rest...)
	}
	return nil
}

// RecordBytes returns the uncompressed size of the records so far.
func (w *Writer) RecordBytes() int64 { return w.recordBytes }

// writeFrame writes a frame, which is compressed if that makes it shorter.
func (w *Writer) writeFrame(payload []byte) error {
	w.frame = append(w.frame[:0], make([]byte, frameHeaderSize)...)
	if len(payload) > 0 {
		w.frame = zframe.Pack(w.frame, payload, zframe.Fast)
	}
	if len(w.frame)-frameHeaderSize >= len(payload) {
		w.frame = append(w.frame[:frameHeaderSize], payload...)
	}
	stored := w.frame[frameHeaderSize:]
	binary.BigEndian.PutUint32(w.frame, uint32(len(stored)))      //nolint:gosec // the length is at most maxFrame, so it fits in a uint32
	binary.BigEndian.PutUint32(w.frame[4:], uint32(len(payload))) //nolint:gosec // the length is at most maxFrame, so it fits in a uint32
	binary.BigEndian.PutUint32(w.frame[8:], record.UpdateChecksum(record.Checksum(w.frame[:8]), stored))
	return w.write(w.frame)
}

func (w *Writer) write(b []byte) error {
	w.sum.Write(b)
	_, err := w.out.Write(b)
	return err
}

// Close ends the increment with an empty frame and the SHA-256 of the file. It does not close the
// underlying writer.
func (w *Writer) Close() error {
	if len(w.pending) > 0 {
		if err := w.writeFrame(w.pending); err != nil {
			return err
		}
	}
	if err := w.writeFrame(nil); err != nil {
		return err
	}
	_, err := w.out.Write(w.sum.Sum(nil))
	return err
}
