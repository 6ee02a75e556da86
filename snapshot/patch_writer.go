// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"

	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/codec/zframe"
)

// A patch describes the frames of items in one archive, the result, in terms of another archive, the
// base. It is temporary: only the process that has written a patch can read it, so this encoding may
// change in any release.
//
// The result is divided into chunks of whole frames. The patch has one compressed list of steps for
// each chunk. A step is one of these bytes, followed by uvarints and strings.
const (
	// stepMove has the offset and the length of consecutive frames of the base. They differ from the
	// frames of the result only in their checksums, which cover the offset.
	stepMove = iota + 1
	// stepLiteral has a frame of the result.
	stepLiteral
	// stepBuild has the kind and the encoding of a frame, the size of its payload, and a number of pieces.
	// Each piece has a string of new bytes, and then the location and the length of bytes from the base.
	stepBuild
)

// chunkBytes is the size at which a chunk ends. A read rebuilds whole chunks.
const chunkBytes = 64 << 10

// chunk is a sequence of frames that begins at an offset of the result.
type chunk struct {
	offset int64
	// steps is the offset of the chunk's steps in the patch. They have stored bytes there, and unpacked
	// bytes after decompression.
	steps            int64
	stored, unpacked uint32
	// checksum is the CRC-32C of the chunk's frames, and stepsChecksum is that of its stored steps.
	checksum, stepsChecksum uint32
}

// piece is a part of a frame's payload that equals bytes of one frame of the base.
type piece struct {
	at, length int
	from       itemPos
}

// PatchWriter is like a [Writer] for an archive that shares most of its items with an existing archive,
// the base. It writes a temporary patch instead of the archive. The patch contains the new items, and
// a few bytes for each sequence of items from the base. [PatchWriter.Open] then opens the result, which
// has exactly the bytes that a Writer would have written.
type PatchWriter struct {
	w    *Writer
	base *Cursor
	out  io.Writer
	// head and table hold the bytes of the result that precede the agents' sections, and those between
	// the sections and the work items. tail holds the summary and the trailer.
	head, table, tail []byte
	chunks            []chunk
	written           int64 // bytes written to out

	// pieces lists the bytes from the base in the frame that w is building. source is the frame of the
	// base that contains the last piece.
	pieces []piece
	source *loadedFrame

	// The remaining fields describe the unfinished chunk. moved is its last stepMove, which is not in
	// steps yet because it may grow. size counts the bytes that a reader must produce for the chunk.
	current        chunk
	steps, scratch []byte
	moved          span
	size           int
}

// NewPatchWriter returns a PatchWriter for an archive with the header h. It writes the patch to out.
// Errors match hawser.ErrInvalid.
func NewPatchWriter(out io.Writer, base *Cursor, h Header) (p *PatchWriter, err error) {
	p = &PatchWriter{base: base, out: out}
	if p.w, err = NewWriter(patchInput{p}, h); err != nil {
		return nil, err
	}
	return p, nil
}

// Append is like [Writer.Append].
func (p *PatchWriter) Append(item Item) error { return p.w.Append(item) }

// Copy is like Append for an item that the cursor of the base has returned. It ignores changes to the
// field Item.
func (p *PatchWriter) Copy(item Located) error {
	if err := p.w.AppendEncoded(item.encoded); err != nil {
		return err
	}
	if p.w.kind == frameCluster || !bytes.HasSuffix(p.w.payload, item.raw) { // another writer may have encoded the item's length differently
		return nil
	}
	next := piece{at: len(p.w.payload) - len(item.raw), length: len(item.raw), from: itemPos(item.From)}
	if n := len(p.pieces); n > 0 {
		if last := &p.pieces[n-1]; last.at+last.length == next.at && last.from.frame() == next.from.frame() && last.from.at()+last.length == next.from.at() {
			last.length += next.length
			return nil
		}
	}
	p.pieces, p.source = append(p.pieces, next), item.frame
	return nil
}

// patchInput receives the bytes of the result from the Writer.
type patchInput struct{ *PatchWriter }

// Write implements io.Writer. The Writer passes each frame of items in a call of its own, and holds the
// frame's payload during that call. It holds no payload during other calls.
func (p patchInput) Write(b []byte) (int, error) {
	switch w := p.w; {
	case len(w.payload) > 0:
		return len(b), p.addFrame(b)
	case w.offset == 0:
		p.head = bytes.Clone(b)
	case w.trailer.summary == 0:
		p.table = append(p.table, b...)
	default:
		p.tail = append(p.tail, b...)
	}
	return len(b), p.endChunk()
}

// addFrame adds the step for a frame of items to the current chunk.
func (p *PatchWriter) addFrame(frame []byte) error {
	if p.size == 0 {
		p.current = chunk{offset: p.w.offset}
	}
	p.current.checksum = record.UpdateChecksum(p.current.checksum, frame)
	if p.isMoved(frame) {
		if p.moved.offset+p.moved.length != p.source.offset {
			p.endMove()
			p.moved.offset = p.source.offset
		}
		p.moved.length += int64(len(frame))
		p.size += len(frame)
	} else {
		p.endMove()
		begin := len(p.steps)
		if p.steps = p.appendBuild(p.steps, frame); len(p.steps)-begin >= len(frame) || len(p.pieces) == 0 {
			p.steps = append(appendUvarints(p.steps[:begin], stepLiteral, uint64(len(frame))), frame...)
		}
		p.size += len(p.w.payload)
	}
	if p.pieces = p.pieces[:0]; p.size < chunkBytes {
		return nil
	}
	return p.endChunk()
}

// isMoved reports whether frame equals a frame of the base except for its offset.
func (p *PatchWriter) isMoved(frame []byte) bool {
	return len(p.pieces) == 1 && p.pieces[0].length == len(p.w.payload) && len(p.source.payload) == len(p.w.payload) &&
		p.source.length() == int64(len(frame)) && frameChecksum(frame, p.source.offset, frame[frameHeader:]) == p.source.checksum
}

func (p *PatchWriter) endMove() {
	if p.moved.length > 0 {
		p.steps = appendUvarints(p.steps, stepMove, uint64(p.moved.offset), uint64(p.moved.length))
	}
	p.moved = span{}
}

// appendBuild appends the stepBuild for frame.
func (p *PatchWriter) appendBuild(dst, frame []byte) []byte {
	payload, end := p.w.payload, 0
	dst = appendUvarints(append(dst, stepBuild, frame[0], frame[1]), uint64(len(payload)), uint64(len(p.pieces)+1))
	for _, next := range append(p.pieces, piece{at: len(payload)}) {
		dst = append(binary.AppendUvarint(dst, uint64(next.at-end)), payload[end:next.at]...)
		dst = appendUvarints(dst, uint64(next.from), uint64(next.length))
		end = next.at + next.length
	}
	return dst
}

// endChunk writes the steps of the current chunk, if it has any.
func (p *PatchWriter) endChunk() error {
	if p.size == 0 {
		return nil
	}
	p.endMove()
	stored := p.steps
	if p.scratch = zframe.Pack(p.scratch[:0], p.steps, zframe.Fast); len(p.scratch) < len(stored) {
		stored = p.scratch
	}
	p.current.steps, p.current.stored, p.current.unpacked = p.written, uint32(len(stored)), uint32(len(p.steps)) //nolint:gosec // a chunk has less than chunkBytes and one frame
	p.current.stepsChecksum = record.Checksum(stored)
	p.chunks = append(p.chunks, p.current)
	n, err := p.out.Write(stored)
	p.written += int64(n)
	p.steps, p.size = p.steps[:0], 0
	return err
}

// Close completes the patch. It does not close the underlying writer.
func (p *PatchWriter) Close() error { return p.w.Close() }

// Open opens the result. It must be called after Close, and patch must contain the bytes that p has
// written. The result reads the patch and the base whenever it is read. It keeps its table of agents in
// memory, and a cache of 16 MiB in addition to that of the cursor.
func (p *PatchWriter) Open(patch io.ReaderAt) (*Archive, error) {
	if !p.w.closed || p.w.err != nil {
		return nil, errors.New("archive: the patch is not complete")
	}
	return Open(&patchReader{
		base: p.base, patch: patch, chunks: p.chunks, trailer: p.w.trailer, head: p.head, table: p.table, tail: p.tail,
		cache: fifoCache[[]byte]{limit: chunkCacheBytes},
	}, p.w.trailer.size)
}
