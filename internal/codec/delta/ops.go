// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

import (
	"encoding/binary"
	"math"
)

// op is one step of a delta: it inserts the next literals, and then copies from the base. Any op
// may insert zero bytes, but only the last op may copy zero bytes.
type op struct {
	insert     int64
	from, copy int64
}

// opWriter encodes ops and collects their literals.
type opWriter struct {
	ops      []byte
	literals []byte
	pending  int   // literals since the last copy
	next     int64 // where the last copy ended in the base
}

func (w *opWriter) insert(b []byte) {
	w.literals = append(w.literals, b...)
	w.pending += len(b)
}

func (w *opWriter) copy(from, n int) {
	w.ops = binary.AppendUvarint(w.ops, uint64(w.pending))
	w.ops = binary.AppendVarint(w.ops, int64(from)-w.next)
	w.ops = binary.AppendUvarint(w.ops, uint64(n))
	w.pending, w.next = 0, int64(from)+int64(n)
}

// finish writes a final insert-only op if literals are pending.
func (w *opWriter) finish() {
	if w.pending > 0 {
		w.ops = binary.AppendUvarint(w.ops, uint64(w.pending))
		w.pending = 0
	}
}

// opReader decodes the ops of a delta and checks that each stays within the bounds of the target,
// the literals and the base.
type opReader struct {
	reader
	base     int64 // length of the base
	left     int64 // target bytes remaining
	literals int64 // literal bytes remaining
	next     int64
}

func newOpReader(h header) opReader {
	return opReader{b: h.ops, base: h.BaseSize, left: h.Size, literals: h.literals}
}

// read returns the next op, or false at the end or on an invalid op. Call finish to distinguish the
// two.
func (r *opReader) read() (op, bool) {
	if r.bad || r.left == 0 {
		return op{}, false
	}
	o := op{insert: r.length()}
	if r.bad || o.insert > r.literals {
		r.bad = true
		return op{}, false
	}
	r.left -= o.insert
	r.literals -= o.insert
	if r.left == 0 {
		return o, true
	}
	o.from = r.next + r.signed()
	o.copy = r.length()
	if r.bad || o.copy == 0 || o.copy > r.left-r.literals || o.from < 0 || o.from > r.base || o.copy > r.base-o.from {
		r.bad = true
		return op{}, false
	}
	r.left -= o.copy
	r.next = o.from + o.copy
	return o, true
}

func (r *opReader) finish() error {
	if r.bad || r.left != 0 || r.literals != 0 || len(r.b) != 0 {
		return corrupt("an operation is outside the base or the target, or the operations do not end with the target")
	}
	return nil
}

// reader reads varints and rejects non-minimal encodings.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) uvarint() uint64 {
	if len(r.b) > 0 && r.b[0] < 0x80 { // fast path for one-byte varints
		v := r.b[0]
		r.b = r.b[1:]
		return uint64(v)
	}
	v, n := binary.Uvarint(r.b)
	if n <= 0 || n > 1 && r.b[n-1] == 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

// length reads an unsigned varint that fits in an int64.
func (r *reader) length() int64 {
	v := r.uvarint()
	if v > math.MaxInt64 {
		r.bad = true
		return 0
	}
	return int64(v)
}

// signed reads a signed offset. It rejects magnitudes above half the int64 range, so that a length
// can be added safely.
func (r *reader) signed() int64 {
	u := r.uvarint()
	v := int64(u>>1) ^ -int64(u&1)
	if v > math.MaxInt64/2 || v < math.MinInt64/2 {
		r.bad = true
		return 0
	}
	return v
}
