// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package codec provides Fields, the binary codec of the state machine's records and of archives.
// Both formats are stored, so the encoding of a field must never change.
package codec

import (
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// StoredFormat is the first byte of every value that the state machine stores, except contents and
// parts. Formats 1 to 5 belong to unreleased development builds.
const StoredFormat = 6

// ErrMalformed reports bytes that no encoder produces.
var ErrMalformed = errors.New("malformed")

// Fields encodes or decodes a list of fields. A type lists its fields once, in a method that calls
// a method of Fields for each, and that method serves both directions.
//
// Encoding does not modify the fields. During decoding, the first failure is sticky, and all later
// fields are zero. Decoding never allocates for a length that the input cannot hold, and decoded
// byte slices alias the input.
type Fields struct {
	b        []byte // encoded so far, or left to decode
	decoding bool
	fault    Fault
}

// Fault is the reason why decoding failed.
type Fault uint8

// The faults that decoding can report.
const (
	NoFault         Fault = iota
	Truncated             // the input ends inside a field
	MalformedNumber       // a uvarint is incomplete, overflows, or is not in its shortest form
	OutOfRange            // a number does not fit its type
	UnsortedLabels        // the keys of labels are not in ascending order
	Rejected              // the condition passed to Check was false
)

// Encoder returns a Fields that appends to dst.
func Encoder(dst []byte) Fields { return Fields{b: dst} }

// Decoder returns a Fields that decodes b.
func Decoder(b []byte) Fields { return Fields{b: b, decoding: true} }

// Decoding reports whether the fields are being decoded.
func (f *Fields) Decoding() bool { return f.decoding }

// Bad reports whether a field was malformed.
func (f *Fields) Bad() bool { return f.fault != NoFault }

// Fault returns the first fault that decoding found.
func (f *Fields) Fault() Fault { return f.fault }

// Buffer returns the bytes encoded so far, or the input that is left to decode.
func (f *Fields) Buffer() []byte { return f.b }

// Check marks the input as malformed unless ok is true. It does nothing while encoding.
func (f *Fields) Check(ok bool) { f.require(ok, Rejected) }

func (f *Fields) require(ok bool, fault Fault) {
	if f.decoding && !ok {
		f.fail(fault)
	}
}

func (f *Fields) fail(fault Fault) {
	if f.fault == NoFault {
		f.fault = fault
	}
	f.b = nil
}

// End returns an error unless the input was well formed and fully consumed.
func (f *Fields) End() error {
	if f.Bad() || len(f.b) != 0 {
		return ErrMalformed
	}
	return nil
}

// More reports whether to process trailing fields that a later feature level added. While encoding,
// it returns its argument, which must be true if any of those fields is set. While decoding, it
// reports whether input remains. After decoding the fields, the record must check that one of them
// is set, because otherwise the shorter encoding is the canonical one.
func (f *Fields) More(set bool) bool {
	if f.decoding {
		return len(f.b) > 0
	}
	return set
}

// Grow reserves capacity for n more bytes while encoding.
func (f *Fields) Grow(n int) {
	if !f.decoding {
		f.b = slices.Grow(f.b, n)
	}
}

// Take returns the next n bytes of the input, nil if it has fewer.
func (f *Fields) Take(n uint64) []byte {
	if n > uint64(len(f.b)) {
		f.fail(Truncated)
		return nil
	}
	out := f.b[:n:n]
	f.b = f.b[n:]
	return out
}

// uvarint accepts only the shortest form, so that each value has one encoding.
func (f *Fields) uvarint() uint64 {
	if len(f.b) > 0 && f.b[0] < 0x80 { // fast path for one byte
		v := f.b[0]
		f.b = f.b[1:]
		return uint64(v)
	}
	v, n := binary.Uvarint(f.b)
	if n <= 0 || n > 1 && f.b[n-1] == 0 {
		f.fail(MalformedNumber)
		return 0
	}
	f.b = f.b[n:]
	return v
}

// Format encodes or checks the leading [StoredFormat] byte.
func (f *Fields) Format() {
	format := byte(StoredFormat)
	f.Byte(&format)
	f.Check(format == StoredFormat)
}

// Byte encodes or decodes one byte.
func (f *Fields) Byte(v *byte) {
	if !f.decoding {
		f.b = append(f.b, *v)
		return
	}
	*v = 0
	if b := f.Take(1); b != nil {
		*v = b[0]
	}
}

// Bool encodes or decodes each value as a byte, 0 or 1.
func (f *Fields) Bool(values ...*bool) {
	for _, v := range values {
		if f.decoding {
			var b byte
			f.Byte(&b)
			f.Check(b <= 1)
			*v = b == 1
			continue
		}
		b := byte(0)
		if *v {
			b = 1
		}
		f.b = append(f.b, b)
	}
}

// Uint encodes or decodes each value as a uvarint.
func (f *Fields) Uint(values ...*uint64) {
	if f.decoding {
		for _, v := range values {
			*v = f.uvarint()
		}
		return
	}
	b := f.b
	for _, v := range values {
		b = binary.AppendUvarint(b, *v)
	}
	f.b = b
}

// Number encodes or decodes one uvarint. While encoding, it writes v and returns it. While
// decoding, it ignores v and returns the decoded value. It is faster than Uint for long lists.
func (f *Fields) Number(v uint64) uint64 {
	if f.decoding {
		return f.uvarint()
	}
	f.b = binary.AppendUvarint(f.b, v)
	return v
}

// Uint32 encodes or decodes each value as a uvarint.
func (f *Fields) Uint32(values ...*uint32) {
	for _, v := range values {
		if !f.decoding {
			f.b = binary.AppendUvarint(f.b, uint64(*v))
			continue
		}
		n := f.uvarint()
		f.require(n <= math.MaxUint32, OutOfRange)
		*v = uint32(n)
	}
}

// Int encodes or decodes each value as the uvarint of its bits.
func (f *Fields) Int(values ...*int64) {
	for _, v := range values {
		if f.decoding {
			*v = int64(f.uvarint())
		} else {
			f.b = binary.AppendUvarint(f.b, uint64(*v))
		}
	}
}

// Int63 is like Int, but rejects negative values.
func (f *Fields) Int63(values ...*int64) {
	for _, v := range values {
		f.Int(v)
		f.require(*v >= 0, OutOfRange)
	}
}

// Fixed32 encodes or decodes 4 big-endian bytes.
func (f *Fields) Fixed32(v *uint32) {
	if !f.decoding {
		f.b = binary.BigEndian.AppendUint32(f.b, *v)
		return
	}
	*v = 0
	if b := f.Take(4); b != nil {
		*v = binary.BigEndian.Uint32(b)
	}
}

// Fixed64 encodes or decodes 8 big-endian bytes.
func (f *Fields) Fixed64(v *uint64) {
	if !f.decoding {
		f.b = binary.BigEndian.AppendUint64(f.b, *v)
		return
	}
	*v = 0
	if b := f.Take(8); b != nil {
		*v = binary.BigEndian.Uint64(b)
	}
}

// Raw encodes or decodes len(v) bytes without a length prefix.
func (f *Fields) Raw(v []byte) {
	if f.decoding {
		copy(v, f.Take(uint64(len(v))))
	} else {
		f.b = append(f.b, v...)
	}
}

// Bytes encodes or decodes a length-prefixed byte slice.
func (f *Fields) Bytes(v *[]byte) {
	if f.decoding {
		*v = f.Take(f.uvarint())
	} else {
		f.b = append(binary.AppendUvarint(f.b, uint64(len(*v))), *v...)
	}
}

// String is like Bytes for each string.
func (f *Fields) String(values ...*string) {
	for _, v := range values {
		if f.decoding {
			*v = string(f.Take(f.uvarint()))
		} else {
			f.b = append(binary.AppendUvarint(f.b, uint64(len(*v))), *v...)
		}
	}
}

// Labels encodes or decodes key-value pairs in ascending key order.
func (f *Fields) Labels(labels *map[string]string) {
	if f.decoding {
		*labels = f.labels()
		return
	}
	f.b = binary.AppendUvarint(f.b, uint64(len(*labels)))
	if len(*labels) == 0 {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(*labels)) {
		value := (*labels)[key]
		f.String(&key, &value)
	}
}

func (f *Fields) labels() map[string]string {
	n := f.Count(2)
	if n == 0 {
		return nil
	}
	labels, last := make(map[string]string, n), ""
	for i := range n {
		var key, value string
		f.String(&key)
		f.require(i == 0 || key > last, UnsortedLabels)
		if f.String(&value); f.Bad() {
			return nil
		}
		labels[key], last = value, key
	}
	return labels
}

// Agent encodes or decodes an agent ID, or any other name in a namespace.
func (f *Fields) Agent(id *hawser.AgentID) { f.String(&id.Namespace, &id.Name) }

// Resource encodes or decodes a resource's kind and name.
func (f *Fields) Resource(r *hawser.Resource) {
	f.Byte((*byte)(&r.Kind))
	f.Agent(&r.Name)
}

// Txn encodes or decodes a transaction ID.
func (f *Fields) Txn(id *hawser.TxnID) { f.String(&id.Namespace, &id.ID) }

// Ref encodes or decodes a version reference.
func (f *Fields) Ref(ref *hawser.VersionRef) {
	f.Agent(&ref.Agent)
	f.Uint(&ref.Number)
}

// Refs encodes or decodes a list of version references.
func (f *Fields) Refs(refs *[]hawser.VersionRef) {
	for i := range Items(f, 3, refs) {
		f.Ref(&(*refs)[i])
	}
}

// Leases encodes or decodes a list of lease IDs.
func (f *Fields) Leases(leases *[]hawser.LeaseID) {
	for i := range Items(f, len(hawser.LeaseID{}), leases) {
		f.Raw((*leases)[i][:])
	}
}

// Content encodes or decodes the stored form of a keyframe or delta. It must be the last field.
func (f *Fields) Content(c *record.Content) {
	if !f.decoding {
		f.b = record.AppendContent(f.b, *c)
		return
	}
	content, err := record.ParseContent(f.Take(uint64(len(f.b))))
	f.Check(err == nil)
	*c = content
}

// Optional encodes or decodes a number that may be nil.
func (f *Fields) Optional(v **uint64) {
	if Some(f, v) {
		f.Uint(*v)
	}
}

// Some encodes or decodes whether *v is present. If it returns true, the caller must process the
// value's fields. While decoding, Some allocates the value.
func Some[T any](f *Fields, v **T) bool {
	some := *v != nil
	if f.Bool(&some); some && f.decoding {
		*v = new(T)
	}
	return some
}

// Items encodes or decodes the length of a list, and returns the list so that the caller can
// process each item's fields. size is the minimum encoded size of an item. While decoding, Items
// reuses the capacity of *items or allocates the list; a nil list stays nil if it is empty.
func Items[T any](f *Fields, size int, items *[]T) []T {
	if !f.decoding {
		f.b = binary.AppendUvarint(f.b, uint64(len(*items)))
		return *items
	}
	if n := f.Count(size); n <= cap(*items) {
		*items = (*items)[:n]
	} else {
		*items = make([]T, n)
	}
	return *items
}

// Count reads the length of a list whose items take at least size bytes each.
func (f *Fields) Count(size int) int {
	n := f.uvarint()
	if n > uint64(len(f.b)/size) {
		f.fail(Truncated)
		return 0
	}
	return int(n)
}
