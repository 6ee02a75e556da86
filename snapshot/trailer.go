// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"encoding/binary"
	"hash/crc32"
	"io"

	"github.com/hawserdb/hawser"
)

// endMagic marks the end of a complete file.
const endMagic = "HAWSEND\n"

const trailerSize = 2 + 2 + 5*8 + 32 + 4 + len(endMagic)

// trailer holds the offsets of an archive's parts. Between the header and the trailer, these follow
// each other without gaps: cluster items, agent sections, table blocks, the index, work items and
// the summary.
type trailer struct {
	agents  int64 // offset of the first agent section
	table   int64 // offset of the first table block
	index   int64 // offset of the index
	summary int64 // offset of the summary
	size    int64 // file size
	sha     hawser.Hash
	format  uint16
}

// appendTrailer appends the format, the flags, the offsets, the SHA-256 of all preceding bytes, the
// trailer's CRC-32C, and endMagic.
func appendTrailer(dst []byte, t trailer) []byte {
	begin := len(dst)
	dst = binary.BigEndian.AppendUint16(dst, max(t.format, Format))
	dst = binary.BigEndian.AppendUint16(dst, 0)
	for _, v := range []int64{t.agents, t.table, t.index, t.summary, t.size} {
		dst = binary.BigEndian.AppendUint64(dst, uint64(v))
	}
	dst = append(dst, t.sha[:]...)
	dst = binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[begin:], castagnoli))
	return append(dst, endMagic...)
}

// readTrailer reads the trailer of a file of size bytes whose header has the
// given length.
func readTrailer(r io.ReaderAt, header, size int64) (trailer, error) {
	at := size - int64(trailerSize)
	if at < header {
		return trailer{}, cutShort(size)
	}
	b := make([]byte, trailerSize)
	if err := readAt(r, b, at); err != nil {
		return trailer{}, err
	}
	return parseTrailer(b, header, size)
}

func cutShort(size int64) error {
	return corruptAt(size, "the file ends without a trailer: it was cut short, or is still being written")
}

func parseTrailer(b []byte, header, size int64) (trailer, error) {
	at := size - int64(trailerSize)
	body, rest := b[:len(b)-4-len(endMagic)], b[len(b)-4-len(endMagic):]
	if string(rest[4:]) != endMagic {
		return trailer{}, cutShort(size)
	}
	if got, sum := crc32.Checksum(body, castagnoli), binary.BigEndian.Uint32(rest); got != sum {
		return trailer{}, corruptAt(at, "the trailer has checksum %08x, expected %08x", got, sum)
	}
	t := trailer{format: binary.BigEndian.Uint16(body)}
	if t.format < Format || t.format > accessFormat || binary.BigEndian.Uint16(body[2:]) != 0 {
		return trailer{}, corruptAt(at, "the trailer is of an unknown format")
	}
	for i, field := range []*int64{&t.agents, &t.table, &t.index, &t.summary, &t.size} {
		*field = int64(binary.BigEndian.Uint64(body[4+8*i:]))
	}
	copy(t.sha[:], body[4+5*8:])
	switch {
	case t.size != size:
		return trailer{}, corruptAt(at, "the file has %d bytes, but should have %d", size, t.size)
	case t.agents < header || t.table < t.agents || t.index < t.table || t.summary < t.index || t.summary >= at:
		return trailer{}, corruptAt(at, "the offsets in the trailer are not in order")
	}
	return t, nil
}
