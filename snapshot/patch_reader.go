// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/codec/zframe"
	"github.com/hawserdb/hawser/internal/storage/iofault"
)

// chunkCacheBytes is the size of the rebuilt chunks that a patchReader caches.
const chunkCacheBytes = 16 << 20

// errPatch does not match hawser.ErrCorrupt, because both files were intact when the patch was written.
var errPatch = errors.New("the temporary file or the archive that it refers to has changed since it was first read")

// patchReader provides the bytes of the archive that a [PatchWriter] has described. It is safe for
// concurrent use, and holds no lock while it reads a file.
type patchReader struct {
	base              *Cursor
	patch             io.ReaderAt
	chunks            []chunk
	trailer           trailer
	head, table, tail []byte
	cache             fifoCache[[]byte]
}

// ReadAt implements io.ReaderAt.
func (r *patchReader) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) {
		if offset >= r.trailer.size {
			return n, io.EOF
		}
		b, err := r.bytesAt(offset)
		if err != nil {
			return n, err
		}
		k := copy(p[n:], b)
		n, offset = n+k, offset+int64(k)
	}
	return n, nil
}

// bytesAt returns at least one byte of the archive, from offset on.
func (r *patchReader) bytesAt(offset int64) ([]byte, error) {
	switch t := &r.trailer; {
	case offset < t.agents:
		return r.head[offset:], nil
	case offset >= t.table && offset-t.table < int64(len(r.table)):
		return r.table[offset-t.table:], nil
	case offset >= t.summary:
		return r.tail[offset-t.summary:], nil
	}
	c := r.chunks[sort.Search(len(r.chunks), func(i int) bool { return r.chunks[i].offset > offset })-1]
	b, ok := r.cache.get(c.offset)
	if !ok {
		var err error
		if b, err = r.rebuild(c); err != nil {
			return nil, err
		}
		r.cache.put(c.offset, b, cap(b))
	}
	return b[offset-c.offset:], nil
}

// rebuild returns the frames of a chunk.
func (r *patchReader) rebuild(c chunk) (frames []byte, err error) {
	steps, err := r.steps(c)
	if err != nil {
		return nil, err
	}
	f := codec.Decoder(steps)
	for f.More(false) && !f.Bad() {
		var step uint64
		switch f.Uint(&step); step {
		case stepMove:
			frames, err = r.move(frames, c.offset, &f)
		case stepLiteral:
			var frame []byte
			f.Bytes(&frame)
			frames = append(frames, frame...)
		case stepBuild:
			frames, err = r.build(frames, c.offset, &f)
		default:
			err = errPatch
		}
		if err != nil {
			return nil, err
		}
	}
	if record.Checksum(frames) != c.checksum {
		return nil, errPatch
	}
	return frames, nil
}

// steps reads the steps of a chunk from the patch.
func (r *patchReader) steps(c chunk) ([]byte, error) {
	stored := make([]byte, c.stored)
	if n, err := r.patch.ReadAt(stored, c.steps); n < len(stored) {
		if iofault.IsEnd(err) || errors.Is(err, hawser.ErrCorrupt) {
			return nil, errPatch
		}
		return nil, fmt.Errorf("read the temporary file: %w", err)
	}
	if record.Checksum(stored) != c.stepsChecksum {
		return nil, errPatch
	}
	if c.stored == c.unpacked {
		return stored, nil
	}
	steps := make([]byte, c.unpacked)
	return steps, zframe.Unpack(steps, stored)
}

// move appends the frames of a stepMove to frames, which begin at the offset start of the result.
func (r *patchReader) move(frames []byte, start int64, f *codec.Fields) ([]byte, error) {
	var from span
	f.Int63(&from.offset, &from.length)
	at := len(frames)
	frames = slices.Grow(frames, int(from.length))[:at+int(from.length)]
	if err := readAt(r.base.archive.r, frames[at:], from.offset); err != nil {
		return nil, err
	}
	for rest := frames[at:]; len(rest) > 0; {
		if len(rest) < minFrame {
			return nil, errPatch
		}
		length := frameHeader + int64(binary.BigEndian.Uint32(rest[4:]))
		if length > int64(len(rest)) {
			return nil, errPatch
		}
		setFrameOffset(rest[:length], start+int64(len(frames)-len(rest)))
		rest = rest[length:]
	}
	return frames, nil
}

// build appends the frame of a stepBuild to frames, which begin at the offset start of the result.
func (r *patchReader) build(frames []byte, start int64, f *codec.Fields) ([]byte, error) {
	var kind, encoding byte
	var size, pieces int64
	f.Byte(&kind)
	f.Byte(&encoding)
	f.Int63(&size, &pieces)
	frame := make([]byte, frameHeader, frameHeader+size)
	for range pieces {
		var added []byte
		var from itemPos
		var length int64
		f.Bytes(&added)
		f.Int63((*int64)(&from), &length)
		if frame = append(frame, added...); length == 0 {
			continue
		}
		source, err := r.base.frame(from.frame())
		if err != nil {
			return nil, err
		}
		if from.at()+int(length) > len(source.payload) {
			return nil, errPatch
		}
		frame = append(frame, source.payload[from.at():][:length]...)
	}
	offset := start + int64(len(frames))
	if encoding != rawFrame {
		return appendFrame(frames, frameKind(kind), offset, frame[frameHeader:]), nil
	}
	// The writer has found that the payload does not shrink, so do not compress it again.
	frame[0], frame[1] = kind, encoding
	binary.BigEndian.PutUint32(frame[4:], uint32(size)) //nolint:gosec // the size is at most maxFrame
	binary.BigEndian.PutUint32(frame[8:], uint32(size)) //nolint:gosec // the size is at most maxFrame
	setFrameOffset(frame, offset)
	return append(frames, frame...), nil
}
