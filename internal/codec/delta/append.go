// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

// minPackedTail is the size of the shortest tail that EncodeAppend compresses. A shorter tail, such as
// the record of a small step, would shrink by only a few bytes.
const minPackedTail = 256

// EncodeAppend returns the delta that keeps the first keep bytes of a base of baseSize bytes, and
// appends tail to them. It does not need the base itself.
func EncodeAppend(baseSize, keep int64, tail []byte) []byte {
	var w opWriter
	if keep > 0 {
		w.copy(0, int(keep))
	}
	w.pending = len(tail)
	w.finish()
	h := header{BaseSize: baseSize, Size: keep + int64(len(tail)), literals: int64(len(tail)), crc: checksum(tail), ops: w.ops}
	if len(tail) < minPackedTail {
		return h.appendPlain(make([]byte, 0, maxHeader+len(h.ops)+len(tail)), tail)
	}
	return h.appendPacked(make([]byte, 0, maxHeader+len(h.ops)+len(tail)/2), tail)
}

// ApplyOver is like [ApplyInto] for a caller that owns both spare and base, and no longer needs
// the contents of either. It returns the target, and a buffer to pass as spare to the next call.
//
// If the delta only replaces the end of the base, ApplyOver changes base in place, so that the cost
// does not depend on the size of the base.
func ApplyOver(spare, base, delta []byte, limit int64) (target, unused []byte, err error) {
	h, err := parseAndCheck(delta, int64(len(base)), limit)
	if err != nil {
		return nil, nil, err
	}
	keep, ops := h.Size-h.literals, newOpReader(h)
	first, _ := ops.read()
	if isAppend := first == (op{copy: keep}); !isAppend || int64(cap(base)) < h.Size {
		if isAppend && spare == nil {
			spare = []byte{} // ApplyInto then allocates extra capacity, which the next deltas can use
		}
		target, err = ApplyInto(spare, base, delta, limit)
		return target, base, err
	}
	target = base[:h.Size]
	return target, spare, h.unpack(target[keep:])
}
