// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import "github.com/hawserdb/hawser/internal/codec"

// Fields encodes or decodes the fields of a [Record].
type Fields = codec.Fields

// Tags holds the tags of an agent, and its order.
type Tags = codec.Tags

// StoredFormat is the first byte of every stored value except contents and parts.
const StoredFormat = codec.StoredFormat

// ErrMalformed reports bytes that no encoder produces.
var ErrMalformed = codec.ErrMalformed

// Record is a type that can be encoded and decoded with [Fields].
type Record interface{ Fields(f *Fields) }

// Encode appends the fields of r to dst.
func Encode(dst []byte, r Record) []byte {
	f := codec.Encoder(dst)
	r.Fields(&f)
	return f.Buffer()
}

// Decode decodes b into r, which must be zero. Trailing bytes are an error.
func Decode(b []byte, r Record) error {
	f := codec.Decoder(b)
	r.Fields(&f)
	return f.End()
}

// Parse decodes b into a new record. The record is never nil, even with an error.
func Parse[T any, P interface {
	*T
	Record
}](b []byte) (*T, error) {
	r := new(T)
	return r, Decode(b, P(r))
}

// Decoder returns a Fields that decodes b.
func Decoder(b []byte) Fields { return codec.Decoder(b) }

// Some encodes or decodes whether *v is present; see [codec.Some].
func Some[T any](f *Fields, v **T) bool { return codec.Some(f, v) }

// Items encodes or decodes the length of a list; see [codec.Items].
func Items[T any](f *Fields, size int, items *[]T) []T { return codec.Items(f, size, items) }

// TagList encodes or decodes a list of tags.
func TagList(f *Fields, tags *[]string) {
	for i := range Items(f, 1, tags) {
		f.String(&(*tags)[i])
	}
}

// Flags encodes or decodes up to eight values as one byte. If only the first is set, the byte is the
// same as that of [Fields.Bool], so a later feature level can add the others to a record.
func Flags(f *Fields, flags ...*bool) {
	var b byte
	for i, flag := range flags {
		if *flag {
			b |= 1 << i
		}
	}
	if f.Byte(&b); f.Decoding() {
		for i, flag := range flags {
			*flag = b&(1<<i) != 0
		}
		f.Check(b>>len(flags) == 0)
	}
}
