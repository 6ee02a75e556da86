// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"crypto/sha256"
	"strconv"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

type appendRequest struct {
	named
	writing
	claiming
	carrying
	tagging
	Base        uint64 `query:"base" required:"true" doc:"the version from which the state takes its first bytes; it may be older than the newest version"`
	BaseSize    uint64 `query:"base_size" doc:"the size of the base in bytes"`
	Keep        uint64 `query:"keep" doc:"the number of bytes that the state takes from the start of the base; the body follows them"`
	Consume     string `query:"consume" doc:"the numbers of the messages to remove from the inbox, separated by commas"`
	BaseDigest  digest `header:"Hawser-Base-Digest" required:"true" doc:"the Repr-Digest of the base"`
	Digest      digest `header:"Repr-Digest" required:"true" doc:"the digest of the whole new state; restores and background verification check it"`
	BodyDigest  digest `header:"Content-Digest" doc:"the digest of the body; the node rejects a body that does not match"`
	Instance    string `header:"Hawser-Instance" doc:"name of the saving process"`
	Labels      labels `header:"Hawser-Label" doc:"key=value, both percent-encoded; repeatable"`
	Schema      string `header:"Hawser-Schema" doc:"schema of the state, for later readers"`
	ContentType string `header:"Content-Type" doc:"media type of the state; returned when the state is restored"`
	Tail        []byte `body:"state"`
}

// appendState saves a state that begins like an earlier version, without reading that version.
func (s *Server) appendState(ctx context.Context, in *appendRequest) (*madeAnswer, error) {
	switch {
	case in.Digest == digest{} || in.BaseDigest == digest{}:
		return nil, invalid("append", "requires a SHA-256 in both Repr-Digest and Hawser-Base-Digest")
	case in.BaseSize > hawser.MaxStateSize || in.Keep > in.BaseSize:
		return nil, invalid("keep", "must not exceed base_size, which must be the size of the base")
	case in.BodyDigest != digest{} && sha256.Sum256(in.Tail) != in.BodyDigest:
		return nil, invalid("Content-Digest", "does not match the SHA-256 of the body; nothing was saved")
	}
	var consume []uint64
	for text := range strings.FieldsFuncSeq(in.Consume, func(r rune) bool { return r == ',' || r == ' ' }) {
		number, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return nil, invalid("consume", "must be message numbers, separated by commas")
		}
		consume = append(consume, number)
	}
	a, state := in.agent(), client.Appended{
		Base: hawser.Version{Number: in.Base, Size: int64(in.BaseSize), SHA256: hawser.Hash(in.BaseDigest)}, //nolint:gosec // BaseSize was checked against MaxStateSize
		Keep: int64(in.Keep), Tail: in.Tail, SHA256: hawser.Hash(in.Digest),                                 //nolint:gosec // Keep was checked against BaseSize
	}
	ctx = in.applyTo(ctx)
	var v hawser.Version
	err := in.perform(ctx, s, hawser.RequestSave, a, func(writes []client.WriteOption) (err error) {
		options := withWrites(writes, client.Labels(in.Labels), contentType(in.ContentType), client.Schema(in.Schema), client.Consume(consume...))
		v, err = a.Append(ctx, state, in.withTags(options)...)
		return err
	})
	if err != nil {
		return nil, err
	}
	return made(a, v), nil
}
