// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
)

// fields extends [codec.Fields] with the field types of archives, and with a message for the first
// failure. The messages about items are replicated state and must not change; see [ParseItem].
type fields struct {
	codec.Fields
	failedCheck string
}

func decoder(b []byte) *fields { return &fields{Fields: codec.Decoder(b)} }

var faultMessages = map[codec.Fault]string{
	codec.Truncated:       "it is cut short",
	codec.MalformedNumber: "it holds a malformed number",
	codec.OutOfRange:      outOfRange,
	codec.UnsortedLabels:  "its labels are not in order",
}

const (
	outOfRange  = "it holds an absurd number"
	invalidName = "it holds a name that is not valid"
)

// failure returns the message for the first failure of decoding.
func (f *fields) failure() string { return cmp.Or(f.failedCheck, faultMessages[f.Fault()]) }

// check makes decoding fail with the given message unless ok is true. It does nothing while
// encoding.
func (f *fields) check(ok bool, message string) {
	if !ok && !f.Bad() {
		f.failedCheck = message
		f.Check(false)
	}
}

// atEnd reports whether the whole input has been decoded.
func (f *fields) atEnd() bool { return len(f.Buffer()) == 0 }

// rest encodes or decodes a byte slice that extends to the end of the item.
func (f *fields) rest(v *[]byte) {
	if f.Decoding() {
		*v = f.Take(uint64(len(f.Buffer())))
	} else {
		f.Raw(*v)
	}
}

// counters encodes or decodes numbers that are small enough to be incremented without overflow.
func (f *fields) counters(values ...*uint64) {
	for _, v := range values {
		f.Uint(v)
		f.check(*v < 1<<62, outOfRange)
	}
}

// atMost encodes or decodes numbers that must not exceed limit.
func (f *fields) atMost(limit uint32, values ...*uint32) {
	for _, v := range values {
		f.Uint32(v)
		f.check(*v <= limit, outOfRange)
	}
}

// flags encodes or decodes one byte that holds the values, lowest bit first.
func (f *fields) flags(values ...*bool) {
	var b byte
	for i, v := range values {
		if *v {
			b |= 1 << i
		}
	}
	f.Byte(&b)
	f.check(b>>len(values) == 0, "it has an unknown flag")
	for i, v := range values {
		setDecoded(f, v, b>>i&1 != 0)
	}
}

// trailingFlag encodes or decodes the last field of an item: the byte 1 if v is set, and otherwise
// nothing. It leaves any other byte unread.
func (f *fields) trailingFlag(v *bool) {
	setDecoded(f, v, string(f.Buffer()) == "\x01")
	if *v {
		f.flags(v)
	}
}

// time encodes or decodes times as Unix nanoseconds, or 0 for the zero time.
func (f *fields) time(values ...*time.Time) {
	for _, v := range values {
		var nanos int64
		if !v.IsZero() {
			nanos = v.UnixNano()
		}
		if f.Int63(&nanos); nanos != 0 {
			setDecoded(f, v, time.Unix(0, nanos).UTC())
		}
	}
}

// names encodes or decodes strings that must be valid as part of a key.
func (f *fields) names(values ...*string) {
	for _, v := range values {
		f.String(v)
		f.check(validName(*v), invalidName)
	}
}

// optionalNames is like names, but also accepts empty strings.
func (f *fields) optionalNames(values ...*string) {
	for _, v := range values {
		f.String(v)
		f.check(*v == "" || validName(*v), invalidName)
	}
}

func (f *fields) ref(ref *hawser.VersionRef) {
	f.names(&ref.Agent.Namespace, &ref.Agent.Name)
	f.Uint(&ref.Number)
}

// setDecoded sets *field to value while decoding. Encoding never modifies an item.
func setDecoded[T any](f *fields, field *T, value T) {
	if f.Decoding() {
		*field = value
	}
}

// validName reports whether s may be part of a key. It does not apply the API's naming rules; see
// [CheckNames].
func validName(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' {
			return false
		}
	}
	return s != "" && len(s) <= maxName
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func appendUvarints(dst []byte, values ...uint64) []byte {
	for _, v := range values {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}
