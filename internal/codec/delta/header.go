// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/zframe"
)

// These are the values of a delta's first byte. It gives the format, and how the inserted bytes
// (literals) are encoded.
const (
	formatRaw  = 0x10 // uncompressed
	formatZstd = 0x11 // as one zstd frame
)

// maxHeader is the maximum number of bytes before the ops.
const maxHeader = 1 + 4*binary.MaxVarintLen64 + crc32.Size

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// Info holds the sizes declared in a delta's header.
type Info struct {
	// BaseSize is the length of the base, Size that of the target, in bytes.
	BaseSize, Size int64
}

// Inspect parses only the header of a delta. Errors match hawser.ErrCorrupt.
func Inspect(delta []byte) (Info, error) {
	h, err := parse(delta)
	return h.Info, err
}

// header is a parsed delta. Its slices alias the input.
type header struct {
	Info
	zstd     bool
	literals int64 // uncompressed length
	crc      uint32
	ops      []byte
	packed   []byte // the bytes that the delta inserts, as stored; they may be compressed
}

// appendHead appends the delta's header and operations to dst. It omits the literals, which are the
// bytes that the delta inserts.
func (h header) appendHead(dst []byte, format byte) []byte {
	dst = append(dst, format)
	dst = binary.AppendUvarint(dst, uint64(h.BaseSize))
	dst = binary.AppendUvarint(dst, uint64(h.Size))
	dst = binary.AppendUvarint(dst, uint64(h.literals))
	dst = binary.AppendUvarint(dst, uint64(len(h.ops)))
	dst = binary.BigEndian.AppendUint32(dst, h.crc)
	return append(dst, h.ops...)
}

func parse(delta []byte) (header, error) {
	if len(delta) == 0 {
		return header{}, corrupt("the delta is empty")
	}
	var h header
	switch delta[0] {
	case formatRaw:
	case formatZstd:
		h.zstd = true
	default:
		return header{}, corrupt("unknown format %#x, expected %#x or %#x", delta[0], formatRaw, formatZstd)
	}
	r := reader{b: delta[1:]}
	h.BaseSize, h.Size, h.literals = r.length(), r.length(), r.length()
	ops := r.length()
	if r.bad || len(r.b) < 4 || ops > int64(len(r.b)-4) {
		return header{}, corrupt("the header is malformed or truncated")
	}
	h.crc = binary.BigEndian.Uint32(r.b)
	h.ops, h.packed = r.b[4:4+ops], r.b[4+ops:]
	switch {
	case h.literals > h.Size:
		return header{}, corrupt("%d bytes of literals exceed the target size of %d", h.literals, h.Size)
	case !h.zstd && h.literals != int64(len(h.packed)):
		return header{}, corrupt("got %d bytes of literals, expected %d", len(h.packed), h.literals)
	case h.zstd && uint64(h.literals) > zframe.MaxUnpacked(uint64(len(h.packed))):
		return header{}, corrupt("%d bytes of zstd cannot expand to the declared %d bytes", len(h.packed), h.literals)
	}
	return h, nil
}

// checkSizes rejects a delta whose base size differs from baseSize or whose target exceeds limit.
func (h header) checkSizes(baseSize, limit int64) error {
	if h.BaseSize != baseSize {
		return corrupt("expected a base of %d bytes, got %d", h.BaseSize, baseSize)
	}
	if h.Size > limit {
		return hawser.Errorf(hawser.CodeTooLarge, "delta", "", "the target has %d bytes, the limit is %d", h.Size, limit)
	}
	return nil
}

func corrupt(format string, args ...any) error {
	return hawser.Errorf(hawser.CodeCorrupt, "delta", "", format, args...)
}

func corruptLiterals(err error) error {
	return &hawser.Error{Code: hawser.CodeCorrupt, Op: "delta", Msg: "invalid literals", Err: err}
}
