// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"encoding/binary"
	"io"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Format is the number of the first archive format. An archive has format 2 if its [Header] has
// Work set, format 3 if it has Access set, format 4 if it has Extended set, format 5 if it has
// TxnLog set, format 6 if it has Fences set, and format 7 if it has Steps set. This package reads and
// writes all seven.
const Format = 1

// workFormat adds work items to the first format, and accessFormat also adds tokens and rules.
// extendedFormat adds the retention rule for finished agents, and txnLogFormat the transaction logs.
// fenceFormat records whether each agent is fenced, and stepFormat adds the step commits.
const workFormat, accessFormat, extendedFormat, txnLogFormat, fenceFormat, stepFormat = 2, 3, 4, 5, 6, 7

// IncrementFormat is the format number of an increment: a file that contains only the changes since
// another backup. [Open] rejects an increment.
const IncrementFormat = 101

// TxnLogIncrementFormat is the format number of an increment that continues an archive of format 5.
const TxnLogIncrementFormat = 102

// FenceIncrementFormat is the format number of an increment that continues an archive of format 6.
const FenceIncrementFormat = 103

// StepIncrementFormat is the format number of an increment that continues an archive of format 7.
const StepIncrementFormat = 104

// From format 4 on, these flags replace the format number as the source of Header.Work and Header.Access.
// From format 5 on, the same applies to Header.Extended.
const flagWork, flagAccess, flagExtended = 1, 2, 4

const (
	// magic is the first bytes of every archive. It contains a non-ASCII byte and line breaks, so
	// that readers detect a file that a text-mode transfer has altered.
	magic = "\x89HAWS\r\n\x1a"
	// minHeader is the size of the header's fixed prefix. maxHeader keeps the first read small.
	minHeader, maxHeader = 8 + 2 + 2 + 4, 16 << 10
)

// Header describes the origin and scope of an archive.
type Header struct {
	ClusterID [16]byte
	// Generation and Revision identify the cluster state that the whole archive reflects.
	Generation hawser.Generation
	Revision   hawser.Revision
	// CreatedAt has nanosecond precision. Its location is not stored, so it is read back as UTC.
	CreatedAt time.Time
	// Namespace is empty if the archive covers all namespaces. Prefix is empty if it covers all
	// agents of the namespace.
	Namespace, Prefix string
	// Work indicates that the archive also holds work items: messages, effects, transactions and
	// cuts.
	Work bool
	// Access indicates that the archive also holds tokens and rules; see [Archive.Access]. It
	// requires Work and an empty Namespace.
	Access bool
	// AccessWithheld indicates that the cluster had tokens or rules, and that the archive omits them
	// because its writer was not an administrator. Releases up to 0.3.0 did not record this.
	AccessWithheld bool
	// Continues is the ID of the cluster that this cluster replaced, or zero if there is none or it
	// is unknown.
	Continues [16]byte
	// Position is the point in the cluster's changes from which incremental backups continue the
	// archive. It is zero if no incremental backup can follow.
	Position Position
	// Extended indicates that the archive holds an item for which [IsExtended] is true. A [Writer]
	// sets it when it receives such an item.
	Extended bool
	// TxnLog indicates that versions name their transactions and, unless Prefix is set, that the
	// archive holds the transaction logs. A [Writer] sets it if, and only if, it receives a
	// [TxnLogMarker].
	TxnLog bool
	// Fences indicates that each [Agent] records whether it is fenced. It implies TxnLog. A [Writer]
	// copies it from the [TxnLogMarker].
	Fences bool
	// Steps indicates that the archive holds the step commits and the origin of the idempotency keys. It
	// implies Fences. A [Writer] copies it from the [TxnLogMarker].
	Steps bool
}

// Position identifies a state of a cluster's data. Unlike the revision, it advances with every
// change to the data that an archive contains.
type Position struct {
	// Offset increases with each change. Time is the cluster time of the change, in Unix nanoseconds.
	Offset uint64
	Time   int64
}

// Bytes returns the form of p that exports use, or nil if p is zero.
func (p Position) Bytes() []byte {
	if p == (Position{}) {
		return nil
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, p.Offset), uint64(p.Time))
}

// PositionOf is the inverse of [Position.Bytes]. It returns zero if b has another length.
func PositionOf(b []byte) Position {
	if len(b) != 16 {
		return Position{}
	}
	return Position{binary.BigEndian.Uint64(b), int64(binary.BigEndian.Uint64(b[8:]))}
}

// IsExtended reports whether item needs archive format 4.
func IsExtended(item Item) bool {
	p, ok := item.(*Policy)
	return ok && p.Retention.ExpireFinishedAfter != 0
}

// Format returns the number of the archive's format.
func (h Header) Format() int { return int(h.format()) }

func (h Header) format() uint16 {
	switch {
	case h.Steps:
		return stepFormat
	case h.Fences:
		return fenceFormat
	case h.TxnLog:
		return txnLogFormat
	case h.Extended:
		return extendedFormat
	case h.Access:
		return accessFormat
	case h.Work:
		return workFormat
	}
	return Format
}

func (h Header) flags() (flags uint16) {
	if h.format() < extendedFormat {
		return 0
	}
	if h.TxnLog && h.Extended {
		flags |= flagExtended
	}
	if h.Work {
		flags |= flagWork
	}
	if h.Access {
		flags |= flagAccess
	}
	return flags
}

// StateTime returns a cluster time at which the cluster had the state that the archive holds. It is
// later than CreatedAt if the cluster changed while the backup was starting.
func (h Header) StateTime() time.Time {
	if changed := time.Unix(0, h.Position.Time).UTC(); h.Position.Offset > 0 && changed.After(h.CreatedAt) {
		return changed
	}
	return h.CreatedAt
}

// Whole reports whether the archive covers all namespaces.
func (h Header) Whole() bool { return h.Namespace == "" }

// encodeHeader returns magic, format, flags, length, the fields and a CRC-32C.
func encodeHeader(h Header) []byte {
	dst := []byte(magic)
	dst = binary.BigEndian.AppendUint16(dst, h.format())
	dst = binary.BigEndian.AppendUint16(dst, h.flags())
	dst = binary.BigEndian.AppendUint32(dst, 0) // length, filled in below
	dst = append(dst, h.ClusterID[:]...)
	dst = appendUvarints(dst, uint64(h.Generation), uint64(h.Revision), uint64(h.CreatedAt.UnixNano()))
	dst = appendString(appendString(dst, h.Namespace), h.Prefix)
	binary.BigEndian.PutUint32(dst[12:], uint32(len(dst)+4))
	return binary.BigEndian.AppendUint32(dst, record.Checksum(dst))
}

// readHeader reads the header of a file of size bytes and returns its length.
func readHeader(r io.ReaderAt, size int64) (Header, int64, error) {
	b := make([]byte, min(size, maxHeader))
	if err := readAt(r, b, 0); err != nil {
		return Header{}, 0, err
	}
	if size == 0 {
		return Header{}, 0, corruptAt(0, "the file is empty")
	}
	if !HasSignature(b) {
		return Header{}, 0, corruptAt(0, "not a Hawser archive: the first 8 bytes are not the archive signature")
	}
	if len(b) < minHeader {
		return Header{}, 0, corruptAt(int64(len(b)), "the file is truncated within its header")
	}
	if format := binary.BigEndian.Uint16(b[8:]); format < Format || format > stepFormat {
		return Header{}, 0, newerFormat(format)
	}
	length := binary.BigEndian.Uint32(b[12:])
	if length < minHeader+4 || int64(length) > int64(len(b)) {
		return Header{}, 0, corruptAt(12, "invalid header length %d", length)
	}
	h, err := parseHeader(b[:length])
	return h, int64(length), err
}

// HasSignature reports whether b begins like an unencrypted archive or increment.
func HasSignature(b []byte) bool { return bytes.HasPrefix(b, []byte(magic)) }

func newerFormat(format uint16) error {
	if format >= IncrementFormat && format <= StepIncrementFormat {
		return hawser.Errorf(hawser.CodeUnimplemented, "archive", "",
			"the file is an increment; it can be read only under its original name, in the same location as its full archive")
	}
	return hawser.Errorf(hawser.CodeUnimplemented, "archive", "",
		"the archive has format %d, but this program supports formats up to %d; use a newer hawser", format, stepFormat)
}

// parseHeader decodes the header that b holds in full.
func parseHeader(b []byte) (Header, error) {
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if got := record.Checksum(body); got != sum {
		return Header{}, corruptAt(0, "the header has checksum %08x, expected %08x", got, sum)
	}
	format, flags := binary.BigEndian.Uint16(b[8:]), binary.BigEndian.Uint16(b[10:])
	h := Header{Work: format >= workFormat, Access: format >= accessFormat}
	if format >= extendedFormat {
		h = Header{Work: flags&flagWork != 0, Access: flags&flagAccess != 0, TxnLog: format >= txnLogFormat, Fences: format >= fenceFormat}
		h.Steps = format >= stepFormat
		h.Extended = format == extendedFormat || flags&flagExtended != 0
	}
	if flags != h.flags() {
		return Header{}, corruptAt(10, "the header has unknown flags %04x; use a newer hawser", flags)
	}
	f := decoder(body[minHeader:])
	var created int64
	f.Raw(h.ClusterID[:])
	f.Uint((*uint64)(&h.Generation), (*uint64)(&h.Revision))
	f.Int63(&created)
	h.CreatedAt = time.Unix(0, created).UTC()
	f.String(&h.Namespace, &h.Prefix)
	f.check(h.Namespace == "" || validName(h.Namespace), "invalid namespace")
	f.check(h.Prefix == "" || h.Namespace != "" && validName(h.Prefix), "invalid prefix")
	f.check(h.Whole() || !h.Access, "only an archive of all namespaces can contain tokens and rules")
	f.check(f.atEnd(), "trailing bytes")
	if f.Bad() {
		return Header{}, corruptAt(minHeader, "invalid header: %s", f.failure())
	}
	return h, nil
}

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
	dst = binary.BigEndian.AppendUint32(dst, record.Checksum(dst[begin:]))
	return append(dst, endMagic...)
}

// readTrailer reads the trailer of a file of size bytes whose header has the
// given length.
func readTrailer(r io.ReaderAt, header, size int64) (trailer, error) {
	at := size - int64(trailerSize)
	if at < header {
		return trailer{}, errTruncated(size)
	}
	b := make([]byte, trailerSize)
	if err := readAt(r, b, at); err != nil {
		return trailer{}, err
	}
	return parseTrailer(b, header, size)
}

func errTruncated(size int64) error {
	return corruptAt(size, "the file has no trailer: it was truncated, or is still being written")
}

func parseTrailer(b []byte, header, size int64) (trailer, error) {
	at := size - int64(trailerSize)
	body, rest := b[:len(b)-4-len(endMagic)], b[len(b)-4-len(endMagic):]
	if string(rest[4:]) != endMagic {
		return trailer{}, errTruncated(size)
	}
	if got, sum := record.Checksum(body), binary.BigEndian.Uint32(rest); got != sum {
		return trailer{}, corruptAt(at, "the trailer has checksum %08x, expected %08x", got, sum)
	}
	t := trailer{format: binary.BigEndian.Uint16(body)}
	if t.format < Format || t.format > stepFormat || binary.BigEndian.Uint16(body[2:]) != 0 {
		return trailer{}, corruptAt(at, "the trailer has an unknown format")
	}
	for i, field := range []*int64{&t.agents, &t.table, &t.index, &t.summary, &t.size} {
		*field = int64(binary.BigEndian.Uint64(body[4+8*i:]))
	}
	copy(t.sha[:], body[4+5*8:])
	switch {
	case t.size != size:
		return trailer{}, corruptAt(at, "the file has %d bytes, expected %d", size, t.size)
	case t.agents < header || t.table < t.agents || t.index < t.table || t.summary < t.index || t.summary >= at:
		return trailer{}, corruptAt(at, "the offsets in the trailer are not in order")
	}
	return t, nil
}
