// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"fmt"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// ContentToProto converts c to a message without a base. It includes the data only if it is inline.
func ContentToProto(c record.Content) *hawserv1.Payload {
	p := &hawserv1.Payload{Encoding: hawserv1.Encoding(c.Encoding), Crc32C: c.CRC32C, Size: c.Size, Parts: c.Parts}
	if c.Parts == 0 {
		p.Data = c.Data
	}
	return p
}

// ContentFromProto converts m to a keyframe, or to a delta if delta is set. The result aliases m.
// It validates only the encoding. Errors match hawser.ErrInvalid.
func ContentFromProto(m *hawserv1.Payload, delta bool) (record.Content, error) {
	c := record.Content{Kind: record.Keyframe, Size: m.GetSize(), CRC32C: m.GetCrc32C(), Parts: m.GetParts(), Data: m.GetData()}
	if delta {
		c.Kind = record.Delta
	}
	switch m.GetEncoding() {
	case hawserv1.Encoding_ENCODING_RAW:
		c.Encoding = record.Raw
	case hawserv1.Encoding_ENCODING_ZSTD:
		c.Encoding = record.Zstd
	case hawserv1.Encoding_ENCODING_UNSPECIFIED:
		return c, badPayload("the payload's encoding is missing")
	default:
		return c, badPayload(fmt.Sprintf("the payload's encoding %d is unknown", m.GetEncoding()))
	}
	return c, nil
}

// BaseToProto returns the message that identifies a delta's base version.
func BaseToProto(number uint64, sha hawser.Hash) *hawserv1.Base {
	return &hawserv1.Base{Number: number, Sha256: sha[:]}
}

// BaseFromProto returns the number and hash of a delta's base version. Errors match
// hawser.ErrInvalid.
func BaseFromProto(m *hawserv1.Base) (number uint64, sha hawser.Hash, err error) {
	if m.GetNumber() == 0 || len(m.GetSha256()) != len(sha) {
		return 0, sha, badPayload("the base needs a version number of at least 1 and a 32-byte SHA-256")
	}
	return m.GetNumber(), hawser.Hash(m.GetSha256()), nil
}

func badPayload(msg string) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: "content", Msg: msg}
}

// ChainToProto returns c as a message, nil for the zero Chain.
func ChainToProto(c record.Chain) *hawserv1.Chain {
	if c == (record.Chain{}) {
		return nil
	}
	return &hawserv1.Chain{KeyframeBytes: uint64(c.Keyframe), Deltas: uint32(c.Deltas), DeltaBytes: uint64(c.DeltaBytes)}
}

// ChainFromProto converts the chain in a response. A nil m gives the zero Chain, which requires a
// keyframe next.
func ChainFromProto(m *hawserv1.Chain) record.Chain {
	return record.Chain{Keyframe: int64(m.GetKeyframeBytes()), Deltas: int(m.GetDeltas()), DeltaBytes: int64(m.GetDeltaBytes())}
}
