// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/codec/zframe"
	"github.com/hawserdb/hawser/internal/storage/iofault"
)

// frameKind identifies the contents of a frame. The values are stored, so only append.
type frameKind uint8

const (
	frameCluster frameKind = iota + 1 // items that belong to no agent
	frameAgent                        // items of one agent
	frameTable                        // one block of the agent table
	frameIndex                        // part of the index of table blocks
	frameSummary
	frameWork // messages, effects, transactions and cuts
)

const (
	rawFrame, zstdFrame = 1, 2

	frameHeader = 16
	// maxFrame is the maximum uncompressed size of a frame.
	maxFrame = 1 << 20
	// minFrame is the shortest frame: a header and one byte.
	minFrame = frameHeader + 1
)

// appendFrame appends a frame that holds payload (1 to maxFrame bytes) and will be written at
// offset.
func appendFrame(dst []byte, kind frameKind, offset int64, payload []byte) []byte {
	begin := len(dst)
	dst = packFrame(dst, kind, payload)
	setFrameOffset(dst[begin:], offset)
	return dst
}

// packFrame is like appendFrame for a frame whose offset is not known yet. The caller completes the
// frame with [setFrameOffset].
func packFrame(dst []byte, kind frameKind, payload []byte) []byte {
	begin := len(dst)
	dst = append(dst, byte(kind), zstdFrame, 0, 0)
	dst = append(dst, make([]byte, frameHeader-4)...)
	dst = zframe.Pack(dst, payload, zframe.Fast)
	if len(dst)-begin-frameHeader >= len(payload) { // compression did not help, usually because the payload is already compressed
		dst = append(dst[:begin+frameHeader], payload...)
		dst[begin+1] = rawFrame
	}
	head := dst[begin:]
	binary.BigEndian.PutUint32(head[4:], uint32(len(dst)-begin-frameHeader))
	binary.BigEndian.PutUint32(head[8:], uint32(len(payload)))
	return dst
}

func setFrameOffset(packed []byte, offset int64) {
	sum := frameChecksum(packed[:frameHeader], offset, packed[frameHeader:])
	binary.BigEndian.PutUint32(packed[12:], sum)
}

// frameChecksum computes a frame's checksum. It includes the offset, so that a moved or duplicated
// frame is detected.
func frameChecksum(head []byte, offset int64, stored []byte) uint32 {
	var place [8]byte
	binary.BigEndian.PutUint64(place[:], uint64(offset))
	sum := record.UpdateChecksum(0, place[:])
	sum = record.UpdateChecksum(sum, head[:12])
	return record.UpdateChecksum(sum, stored)
}

// frameInfo is a frame's header.
type frameInfo struct {
	kind     frameKind
	encoding byte
	stored   int // number of bytes that follow the frame's header in the file
	unpacked int
	checksum uint32
}

// parseFrameHeader decodes and validates a frame header. end is the number of bytes available for
// the frame, counted from its first byte.
func parseFrameHeader(head []byte, offset, end int64) (frameInfo, error) {
	h := frameInfo{
		kind: frameKind(head[0]), encoding: head[1], checksum: binary.BigEndian.Uint32(head[12:]),
	}
	stored, unpacked := binary.BigEndian.Uint32(head[4:]), binary.BigEndian.Uint32(head[8:])
	switch {
	case h.encoding != rawFrame && h.encoding != zstdFrame:
		return h, corruptAt(offset, "a frame has an unknown encoding")
	case head[2] != 0 || head[3] != 0:
		return h, corruptAt(offset, "a frame has unknown flags")
	case unpacked == 0 || unpacked > maxFrame:
		return h, corruptAt(offset, "a frame has %d bytes, the limit is %d", unpacked, maxFrame)
	case h.encoding == rawFrame && stored != unpacked, h.encoding == zstdFrame && stored >= unpacked, stored == 0:
		return h, corruptAt(offset, "a frame of %d bytes declares an impossible uncompressed size of %d", stored, unpacked)
	case frameHeader+int64(stored) > end:
		return h, corruptAt(offset, "a frame has %d bytes, but only %d remain", frameHeader+int64(stored), end)
	}
	h.stored, h.unpacked = int(stored), int(unpacked)
	return h, nil
}

// length returns the size of the frame in the file.
func (h frameInfo) length() int64 { return frameHeader + int64(h.stored) }

// open verifies the frame's checksum and decompresses it. The result may alias stored.
func (h frameInfo) open(head []byte, offset int64, stored []byte) ([]byte, error) {
	if got := frameChecksum(head, offset, stored); got != h.checksum {
		return nil, corruptAt(offset, "a frame has checksum %08x, expected %08x", got, h.checksum)
	}
	if h.encoding == rawFrame {
		return stored, nil
	}
	out := make([]byte, h.unpacked)
	if err := zframe.Unpack(out, stored); err != nil {
		return nil, corruptAt(offset, "invalid frame: %w", err)
	}
	return out, nil
}

// readFrame reads the frame at offset, which must not extend past end. It returns the payload,
// which the caller owns, and the offset of the next frame.
func readFrame(r io.ReaderAt, kind frameKind, offset, end int64) (payload []byte, next int64, err error) {
	h, head, err := readFrameHeader(r, offset, end)
	if err != nil {
		return nil, 0, err
	}
	next = offset + h.length()
	if h.kind != kind {
		return nil, next, corruptAt(offset, "unexpected %s, expected the %s", h.kind, kind)
	}
	stored := make([]byte, h.stored)
	if err := readAt(r, stored, offset+frameHeader); err != nil {
		return nil, next, err
	}
	payload, err = h.open(head, offset, stored)
	return payload, next, err
}

func readFrameHeader(r io.ReaderAt, offset, end int64) (frameInfo, []byte, error) {
	if end-offset < minFrame {
		return frameInfo{}, nil, corruptAt(offset, "only %d bytes remain for a frame", end-offset)
	}
	head := make([]byte, frameHeader)
	if err := readAt(r, head, offset); err != nil {
		return frameInfo{}, nil, err
	}
	h, err := parseFrameHeader(head, offset, end-offset)
	return h, head, err
}

// readAt fills b from offset, which the archive's structure places within the file. An error is an
// [iofault.Error], unless r reports damage.
func readAt(r io.ReaderAt, b []byte, offset int64) error {
	n, err := r.ReadAt(b, offset)
	switch {
	case n == len(b):
		return nil
	case err == nil || iofault.IsEnd(err):
		err = iofault.Wrap(iofault.ErrShort)
	case !errors.Is(err, hawser.ErrCorrupt):
		err = iofault.Wrap(err)
	}
	return fmt.Errorf("read %d bytes at offset %d: %w", len(b), offset, err)
}

// isFailure reports whether err is an error that proves nothing about the archive's bytes, such as
// a failure of the underlying reader.
func isFailure(err error) bool {
	return iofault.Is(err) || hawser.CodeOf(err) == hawser.CodeInternal
}

// String describes the kind for error messages.
func (k frameKind) String() string {
	switch k {
	case frameCluster:
		return "cluster frame"
	case frameAgent:
		return "agent frame"
	case frameTable:
		return "table frame"
	case frameIndex:
		return "index frame"
	case frameSummary:
		return "summary"
	case frameWork:
		return "work frame"
	}
	return fmt.Sprintf("frame of unknown kind %d", uint8(k))
}

// corruptAt returns a corruption error that includes a file offset.
func corruptAt(offset int64, format string, args ...any) error {
	return &hawser.Error{Code: hawser.CodeCorrupt, Op: "archive", Err: fmt.Errorf("at offset %d: "+format, append([]any{offset}, args...)...)}
}
