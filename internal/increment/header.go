// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"encoding/binary"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	// magic begins every increment, and equals the first bytes of a full archive. An older program
	// that opens an increment therefore also reads the format number, and reports that a newer
	// version of Hawser is needed.
	magic = "\x89HAWS\r\n\x1a"
	// headerSize is the length of the header, including the magic and the checksum.
	headerSize = 8 + 4 + 2*16 + 7*8 + 4
)

// Header describes the origin of an increment and the changes that it covers.
type Header struct {
	ClusterID, Continues [16]byte
	// Generation and Revision identify the cluster state at the end of the increment.
	Generation hawser.Generation
	Revision   hawser.Revision
	CreatedAt  time.Time
	// The increment contains the changes after From, up to and including To.
	From, To snapshot.Position
	// TxnLog, Fences and Steps are as in [snapshot.Header]. They are equal in all files of a chain.
	TxnLog, Fences, Steps bool
}

// Follows reports whether the increment applies to the state that an archive with header a holds.
func (h Header) Follows(a snapshot.Header) bool {
	return h.ClusterID == a.ClusterID && h.Generation == a.Generation && a.Whole() && IsOrdered(h.From, a.Position) && IsOrdered(a.Position, h.To)
}

// IsOrdered reports whether position a equals or precedes position b.
func IsOrdered(a, b snapshot.Position) bool {
	return a == b || a.Offset < b.Offset && a.Time <= b.Time
}

// Archive returns the header of an archive of the state at the end of the increment, without tokens
// and rules.
func (h Header) Archive() snapshot.Header {
	return snapshot.Header{
		ClusterID: h.ClusterID, Continues: h.Continues, Generation: h.Generation, Revision: h.Revision, CreatedAt: h.CreatedAt, Position: h.To, Work: true,
		TxnLog: h.TxnLog, Fences: h.Fences, Steps: h.Steps,
	}
}

func (h *Header) fields(f *codec.Fields) {
	f.Raw(h.ClusterID[:])
	f.Raw(h.Continues[:])
	for _, n := range []*uint64{(*uint64)(&h.Generation), (*uint64)(&h.Revision), &h.From.Offset, &h.To.Offset} {
		f.Fixed64(n)
	}
	created := h.CreatedAt.UnixNano()
	for _, t := range []*int64{&created, &h.From.Time, &h.To.Time} {
		n := uint64(*t)
		f.Fixed64(&n)
		*t = int64(n)
		f.Check(*t >= 0)
	}
	h.CreatedAt = time.Unix(0, created).UTC()
	f.Check(h.From.Offset > 0 && IsOrdered(h.From, h.To))
}

func encodeHeader(h Header) []byte {
	format := uint16(snapshot.IncrementFormat)
	switch {
	case h.Steps:
		format = snapshot.StepIncrementFormat
	case h.Fences:
		format = snapshot.FenceIncrementFormat
	case h.TxnLog:
		format = snapshot.TxnLogIncrementFormat
	}
	f := codec.Encoder(append(binary.BigEndian.AppendUint16([]byte(magic), format), 0, 0))
	h.fields(&f)
	return binary.BigEndian.AppendUint32(f.Buffer(), record.Checksum(f.Buffer()))
}

// parseHeader decodes the first headerSize bytes of a file.
func parseHeader(b []byte) (h Header, err error) {
	body, sum := b[:headerSize-4], binary.BigEndian.Uint32(b[headerSize-4:])
	format := binary.BigEndian.Uint16(b[8:])
	switch {
	case string(b[:len(magic)]) != magic || format < snapshot.IncrementFormat:
		return h, corrupt("the file does not begin with the signature of an increment")
	case format > snapshot.StepIncrementFormat:
		return h, hawser.Errorf(hawser.CodeUnimplemented, "increment", "",
			"the increment has format %d, but this program supports formats up to %d; use a newer hawser", format, snapshot.StepIncrementFormat)
	case record.Checksum(body) != sum:
		return h, corrupt("the header has checksum %08x, expected %08x", record.Checksum(body), sum)
	}
	h.TxnLog = format >= snapshot.TxnLogIncrementFormat
	h.Fences = format >= snapshot.FenceIncrementFormat
	h.Steps = format >= snapshot.StepIncrementFormat
	f := codec.Decoder(body[12:])
	if h.fields(&f); f.End() != nil || binary.BigEndian.Uint16(b[10:]) != 0 {
		return Header{}, corrupt("the header is invalid")
	}
	return h, nil
}
