// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/zframe"
)

// Kind distinguishes keyframes from deltas. The values are persisted, so only append new ones.
type Kind uint8

const (
	// Keyframe is a whole state.
	Keyframe Kind = iota + 1
	// Delta is the difference from the previous version.
	Delta
)

// String returns the name of the kind.
func (k Kind) String() string {
	switch k {
	case Keyframe:
		return "keyframe"
	case Delta:
		return "delta"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Encoding is the compression of a content's data. The values are persisted, so only append new
// ones.
type Encoding uint8

const (
	// Raw is uncompressed data.
	Raw Encoding = iota + 1
	// Zstd is one zstd frame that declares its size.
	Zstd
)

// String returns the name of the encoding.
func (e Encoding) String() string {
	switch e {
	case Raw:
		return "raw"
	case Zstd:
		return "zstd"
	}
	return fmt.Sprintf("encoding %d", uint8(e))
}

// Content is the stored form of one version.
type Content struct {
	Kind     Kind
	Encoding Encoding
	// Size is the uncompressed length of Data: the length of the state for a keyframe, and of the
	// delta for a delta.
	Size uint64
	// CRC32C is the Castagnoli checksum of Data.
	CRC32C uint32
	// Parts is the number of separately stored parts, or 0 if the data is inline.
	Parts uint32
	// Upload identifies the parts. It is valid only if Parts is not 0.
	Upload [16]byte
	// Data holds the bytes as stored and sent. For multi-part content, Data is nil until the parts
	// are loaded, and then holds the concatenated parts.
	Data []byte
}

// The state machine enforces these limits, so they are frozen at feature level 1.
const (
	// PartSize is the length of every part except the last, which may be shorter.
	PartSize = 128 << 10
	// MaxInline is the maximum size of data that is sent and stored inline.
	MaxInline = 128 << 10
	// MaxDelta is the maximum size of a delta in bytes. A larger delta would have no advantage over
	// a keyframe.
	MaxDelta = 8 << 20
	// MaxParts is the maximum number of parts in one content. It covers the largest state plus the
	// overhead of compressing incompressible data.
	MaxParts = 2056
)

// PartsOf splits data into parts, which alias data.
func PartsOf(data []byte) [][]byte {
	return slices.Collect(slices.Chunk(data, PartSize))
}

// partCount returns the number of parts needed for n bytes.
func partCount(n int64) uint32 { return uint32((n + PartSize - 1) / PartSize) }

// Checksum returns the CRC-32C of data, as stored in [Content].
func Checksum(data []byte) uint32 { return crc32.Checksum(data, castagnoli) }

// UpdateChecksum extends sum, the CRC-32C of some bytes, with the data that follows them.
func UpdateChecksum(sum uint32, data []byte) uint32 { return crc32.Update(sum, castagnoli, data) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Check validates c without decompressing it: the kind, the encoding, a plausible size of at most
// limit, the number of parts and the checksum. Use delta.Check to validate the operations of a
// delta. Errors match hawser.ErrCorrupt or hawser.ErrTooLarge, or hawser.ErrInternal if the parts
// are not loaded.
func (c Content) Check(limit int64) error {
	if err := c.checkDeclared(limit); err != nil {
		return err
	}
	n := uint64(len(c.Data))
	switch {
	case c.Parts > 0 && c.Data == nil:
		return &hawser.Error{Code: hawser.CodeInternal, Op: "content", Msg: "the parts are not loaded"}
	case c.Parts > 0 && c.Parts != partCount(int64(n)):
		return corrupt("%d bytes do not match a count of %d parts", n, c.Parts)
	case c.Encoding == Raw && c.Size != n:
		return corrupt("got %d bytes, expected %d", n, c.Size)
	case c.Encoding == Zstd && c.Size > zframe.MaxUnpacked(n):
		return corrupt("%d bytes of zstd cannot expand to the declared %d bytes", n, c.Size)
	case n > maxData(c):
		return corrupt("%d bytes of zstd are too many for a content of %d bytes", n, c.Size)
	}
	if got := Checksum(c.Data); got != c.CRC32C {
		return corrupt("checksum is %08x, expected %08x", got, c.CRC32C)
	}
	return nil
}

// checkDeclared validates the kind, encoding and declared size of c.
func (c Content) checkDeclared(limit int64) error {
	switch {
	case c.Kind != Keyframe && c.Kind != Delta:
		return corrupt("%s is unknown", c.Kind)
	case c.Encoding != Raw && c.Encoding != Zstd:
		return corrupt("%s is unknown", c.Encoding)
	case c.Kind == Delta && c.Encoding != Raw:
		return corrupt("a delta compresses its own literals and cannot use the encoding %s", c.Encoding)
	case c.Size > uint64(max(limit, 0)):
		return hawser.Errorf(hawser.CodeTooLarge, "content", "", "the content has %d bytes, the limit is %d", c.Size, limit)
	}
	return nil
}

func corrupt(format string, args ...any) error {
	return hawser.Errorf(hawser.CodeCorrupt, "content", "", format, args...)
}

// storedFormat is the first byte of the stored form.
const storedFormat = 1

// AppendHeader appends the header of c's stored form: format, kind, encoding, CRC-32C (big endian),
// size (uvarint) and parts (uvarint).
func AppendHeader(dst []byte, c Content) []byte {
	dst = append(dst, storedFormat, byte(c.Kind), byte(c.Encoding))
	dst = binary.BigEndian.AppendUint32(dst, c.CRC32C)
	dst = binary.AppendUvarint(dst, c.Size)
	return binary.AppendUvarint(dst, uint64(c.Parts))
}

// AppendContent appends the stored form of c: the header followed by the data, or by Upload for
// multi-part content.
func AppendContent(dst []byte, c Content) []byte {
	if c.Parts > 0 {
		return append(AppendHeader(dst, c), c.Upload[:]...)
	}
	return append(AppendHeader(dst, c), c.Data...)
}

// ParseContent parses the stored form. The result aliases b. It validates only the structure;
// [Content.Check] and [Content.Decode] validate the data. Errors match hawser.ErrCorrupt.
func ParseContent(b []byte) (Content, error) {
	if len(b) < 9 {
		return Content{}, corrupt("the stored form is truncated at %d bytes", len(b))
	}
	if b[0] != storedFormat {
		return Content{}, corrupt("unknown stored format %d, expected %d", b[0], storedFormat)
	}
	c := Content{Kind: Kind(b[1]), Encoding: Encoding(b[2]), CRC32C: binary.BigEndian.Uint32(b[3:])}
	size, rest, ok := cutUvarint(b[7:])
	parts, rest, ok2 := cutUvarint(rest)
	switch {
	case !ok || !ok2 || parts > math.MaxUint32:
		return Content{}, corrupt("stored size or number of parts is malformed")
	case parts > 0 && len(rest) != len(c.Upload):
		return Content{}, corrupt("the upload ID has %d bytes, expected %d", len(rest), len(c.Upload))
	}
	c.Size, c.Parts = size, uint32(parts)
	if parts > 0 {
		copy(c.Upload[:], rest)
	} else {
		c.Data = rest
	}
	return c, nil
}

// cutUvarint reads a minimally encoded uvarint and returns it with the remaining bytes.
func cutUvarint(b []byte) (v uint64, rest []byte, ok bool) {
	v, n := binary.Uvarint(b)
	if n <= 0 || n > 1 && b[n-1] == 0 {
		return 0, nil, false
	}
	return v, b[n:], true
}
