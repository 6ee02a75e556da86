// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package pagetoken reads and changes the position in a page token. Package cluster/service defines
// the format.
package pagetoken

import (
	"encoding/base64"
	"encoding/binary"

	"github.com/hawserdb/hawser/internal/codec/record"
)

const (
	format       = 1
	checksumSize = 4
)

// Last returns the item after which a token resumes, or "" if the token has an unknown format.
func Last(token string) string {
	_, last, _ := split(token)
	return last
}

// SkipTo returns a token of the same list that resumes after last. It returns the token unchanged
// if the token has an unknown format.
func SkipTo(token, last string) string {
	b, _, ok := split(token)
	if !ok {
		return token
	}
	b = append(b, last...)
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, record.Checksum(b)))
}

// split returns the bytes that identify a token's list, and the token's last item.
func split(token string) (list []byte, last string, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(b) < 2 || b[0] != format {
		return nil, "", false
	}
	_, generationSize := binary.Uvarint(b[2:])
	start, end := 2+generationSize+checksumSize, len(b)-checksumSize
	if generationSize <= 0 || end < start {
		return nil, "", false
	}
	return b[:start], string(b[start:end]), true
}
