// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// StoredFormat is the first byte of every stored value but contents and parts.
// Formats 1 to 5 were those of development builds that knew no deltas, no events,
// no transactions, no messages or no replica digest.
const StoredFormat = 6

// ErrMalformed is the error for bytes that no encoder makes.
var ErrMalformed = errors.New("malformed")

// Fields encodes a list of fields or decodes it. A type names its fields once, in a
// method that calls one method of Fields for each, and has both.
//
// Encoding changes nothing. While decoding the first fault sticks: all later fields
// are zero. Nothing is allocated by a length that the input cannot hold, and byte
// slices alias the input.
type Fields struct {
	b             []byte // encoded so far, or left to decode
	decoding, bad bool
}

// Record is something that names its fields.
type Record interface{ Fields(f *Fields) }

// Encode appends the fields of r to dst.
func Encode(dst []byte, r Record) []byte {
	f := Fields{b: dst}
	r.Fields(&f)
	return f.b
}

// Decode reads the fields of r, which is zero before, and expects nothing after them.
func Decode(b []byte, r Record) error {
	f := Decoder(b)
	r.Fields(&f)
	return f.End()
}

// Decoder returns the fields in b.
func Decoder(b []byte) Fields { return Fields{b: b, decoding: true} }

// Decoding reports whether the fields are being decoded.
func (f *Fields) Decoding() bool { return f.decoding }

// Bad reports whether a field was malformed.
func (f *Fields) Bad() bool { return f.bad }

// Check notes a fault of the input unless ok. It does nothing while encoding.
func (f *Fields) Check(ok bool) {
	if f.decoding && !ok {
		f.fail()
	}
}

func (f *Fields) fail() { f.bad, f.b = true, nil }

// End returns an error unless everything was well formed and all was read.
func (f *Fields) End() error {
	if f.bad || len(f.b) != 0 {
		return ErrMalformed
	}
	return nil
}

// More announces fields of a later level, which stand at the end. While encoding it
// returns set, while decoding whether anything is left. The record then checks that the
// fields are set, since without them it has a shorter form.
func (f *Fields) More(set bool) bool {
	if f.decoding {
		return len(f.b) > 0
	}
	return set
}

// Grow makes room for n bytes more while encoding.
func (f *Fields) Grow(n int) {
	if !f.decoding {
		f.b = slices.Grow(f.b, n)
	}
}

// Take returns the next n bytes of the input, nil if it has fewer.
func (f *Fields) Take(n uint64) []byte {
	if n > uint64(len(f.b)) {
		f.fail()
		return nil
	}
	out := f.b[:n:n]
	f.b = f.b[n:]
	return out
}

// uvarint takes the shortest form only, so that a value has one encoding.
func (f *Fields) uvarint() uint64 {
	if len(f.b) > 0 && f.b[0] < 0x80 { // as most are
		v := f.b[0]
		f.b = f.b[1:]
		return uint64(v)
	}
	v, n := binary.Uvarint(f.b)
	if n <= 0 || n > 1 && f.b[n-1] == 0 {
		f.fail()
		return 0
	}
	f.b = f.b[n:]
	return v
}

// Format is the byte with which every stored value begins, but contents and parts.
func (f *Fields) Format() {
	format := byte(StoredFormat)
	f.Byte(&format)
	f.Check(format == StoredFormat)
}

// Byte is one byte.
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

// Bool is a byte each, 0 or 1.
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

// Uint is a uvarint each.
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

// Number is Uint for one value, which it returns: the fast way for long lists.
func (f *Fields) Number(v uint64) uint64 {
	if f.decoding {
		return f.uvarint()
	}
	f.b = binary.AppendUvarint(f.b, v)
	return v
}

// Uint32 is a uvarint each.
func (f *Fields) Uint32(values ...*uint32) {
	for _, v := range values {
		if !f.decoding {
			f.b = binary.AppendUvarint(f.b, uint64(*v))
			continue
		}
		n := f.uvarint()
		f.Check(n <= math.MaxUint32)
		*v = uint32(n)
	}
}

// Int is the uvarint of the same bits each.
func (f *Fields) Int(values ...*int64) {
	for _, v := range values {
		if f.decoding {
			*v = int64(f.uvarint())
		} else {
			f.b = binary.AppendUvarint(f.b, uint64(*v))
		}
	}
}

// Int63 is Int for what is not negative.
func (f *Fields) Int63(values ...*int64) {
	for _, v := range values {
		f.Int(v)
		f.Check(*v >= 0)
	}
}

// Fixed32 is 4 bytes.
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

// Fixed64 is 8 bytes.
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

// Raw is the bytes of an array, whose length both sides know.
func (f *Fields) Raw(v []byte) {
	if f.decoding {
		copy(v, f.Take(uint64(len(v))))
	} else {
		f.b = append(f.b, v...)
	}
}

// Bytes is a length and as many bytes.
func (f *Fields) Bytes(v *[]byte) {
	if f.decoding {
		*v = f.Take(f.uvarint())
	} else {
		f.b = append(binary.AppendUvarint(f.b, uint64(len(*v))), *v...)
	}
}

// String is Bytes for each string.
func (f *Fields) String(values ...*string) {
	for _, v := range values {
		if f.decoding {
			*v = string(f.Take(f.uvarint()))
		} else {
			f.b = append(binary.AppendUvarint(f.b, uint64(len(*v))), *v...)
		}
	}
}

// Labels are pairs in ascending order of their keys.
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
		f.Check(i == 0 || key > last)
		if f.String(&value); f.bad {
			return nil
		}
		labels[key], last = value, key
	}
	return labels
}

// Agent is the id of an agent, or another name in a namespace.
func (f *Fields) Agent(id *hawser.AgentID) { f.String(&id.Namespace, &id.Name) }

// Resource is a kind and a name.
func (f *Fields) Resource(r *hawser.Resource) {
	f.Byte((*byte)(&r.Kind))
	f.Agent(&r.Name)
}

// Txn is the id of a transaction.
func (f *Fields) Txn(id *hawser.TxnID) { f.String(&id.Namespace, &id.ID) }

// Ref is a version.
func (f *Fields) Ref(ref *hawser.VersionRef) {
	f.Agent(&ref.Agent)
	f.Uint(&ref.Number)
}

// Refs is a list of versions.
func (f *Fields) Refs(refs *[]hawser.VersionRef) {
	for i := range Items(f, 3, refs) {
		f.Ref(&(*refs)[i])
	}
}

// Leases is a list of leases.
func (f *Fields) Leases(leases *[]hawser.LeaseID) {
	for i := range Items(f, len(hawser.LeaseID{}), leases) {
		f.Raw((*leases)[i][:])
	}
}

// Content is the stored form of a content. It stands at the end.
func (f *Fields) Content(c *record.Content) {
	if !f.decoding {
		f.b = record.AppendContent(f.b, *c)
		return
	}
	content, err := record.ParseContent(f.Take(uint64(len(f.b))))
	f.Check(err == nil)
	*c = content
}

// Optional is a number that may be missing.
func (f *Fields) Optional(v **uint64) {
	if Some(f, v) {
		f.Uint(*v)
	}
}

// Some begins a value that may be missing: the caller names its fields if it returns
// true. While decoding it makes the value.
func Some[T any](f *Fields, v **T) bool {
	some := *v != nil
	if f.Bool(&some); some && f.decoding {
		*v = new(T)
	}
	return some
}

// Items begins a list: the caller names the fields of each item that it returns. An
// item takes at least size bytes. While decoding it makes the list, nil for an empty one,
// unless the caller has made room for it.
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
		f.fail()
		return 0
	}
	return int(n)
}

// Parse returns the record in b, never nil.
func Parse[T any, P interface {
	*T
	Record
}](b []byte) (*T, error) {
	r := new(T)
	return r, Decode(b, P(r))
}
