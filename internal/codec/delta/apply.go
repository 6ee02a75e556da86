// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

import (
	"bytes"
	"hash/crc32"

	"github.com/hawserdb/hawser/internal/codec/zframe"
)

// Apply applies delta to base and returns the target, which may be at most limit bytes. The caller
// owns the result. Apply allocates the result only after it has validated the operations, and makes
// no other allocation of that size. Errors match hawser.ErrTooLarge or hawser.ErrCorrupt. A base of
// the wrong size gives hawser.ErrCorrupt.
func Apply(base, delta []byte, limit int64) ([]byte, error) {
	return ApplyInto(nil, base, delta, limit)
}

// ApplyInto is like [Apply] but reuses dst if it is large enough. If dst is too small and not nil,
// it allocates an extra eighth for later reuse. dst must not overlap base or delta, and its
// contents are undefined after an error.
func ApplyInto(dst, base, delta []byte, limit int64) ([]byte, error) {
	h, err := parseAndCheck(delta, int64(len(base)), limit)
	if err != nil {
		return nil, err
	}
	out := resized(dst, h.Size)
	// Decompress the literals into the end of the target and copy them from there. The output never
	// overwrites unread literals, because the remaining target is always at least as long as the
	// remaining literals.
	literals := out[h.Size-h.literals:]
	if err := h.unpack(literals); err != nil {
		return nil, err
	}
	ops := newOpReader(h)
	for at := out; ; {
		o, ok := ops.read()
		if !ok {
			break
		}
		copy(at, literals[:o.insert])
		at, literals = at[o.insert:], literals[o.insert:]
		copy(at, base[o.from:o.from+o.copy])
		at = at[o.copy:]
	}
	return out, nil
}

// Produces reports whether applying delta to base yields target. It compares in place and allocates
// only the literals.
func Produces(base, delta, target []byte) bool {
	h, err := parseAndCheck(delta, int64(len(base)), int64(len(target)))
	if err != nil || h.Size != int64(len(target)) {
		return false
	}
	literals := make([]byte, h.literals)
	if h.unpack(literals) != nil {
		return false
	}
	for ops := newOpReader(h); ; {
		o, ok := ops.read()
		if !ok {
			return true
		}
		if !bytes.Equal(literals[:o.insert], target[:o.insert]) || !bytes.Equal(base[o.from:o.from+o.copy], target[o.insert:o.insert+o.copy]) {
			return false
		}
		literals, target = literals[o.insert:], target[o.insert+o.copy:]
	}
}

// resized returns a slice of n bytes, reusing s if it has the capacity.
func resized(s []byte, n int64) []byte {
	switch {
	case s == nil:
		return make([]byte, n)
	case int64(cap(s)) < n:
		return make([]byte, n, n+n/8)
	}
	return s[:n]
}

// Check verifies that [Apply] would accept delta with a base of baseSize bytes, and returns the
// target size. It uses at most the decompression window of 8 MiB. Errors match hawser.ErrCorrupt or
// hawser.ErrTooLarge.
func Check(delta []byte, baseSize, limit int64) (size int64, err error) {
	h, err := parseAndCheck(delta, baseSize, limit)
	if err != nil {
		return 0, err
	}
	if !h.zstd {
		return h.Size, h.verify(checksum(h.packed))
	}
	sum := crc32.New(castagnoli)
	if err := zframe.UnpackTo(sum, bytes.NewReader(h.packed), uint64(h.literals)); err != nil {
		return 0, corruptLiterals(err)
	}
	return h.Size, h.verify(sum.Sum32())
}

// parseAndCheck parses a delta and validates everything except its literals.
func parseAndCheck(delta []byte, baseSize, limit int64) (header, error) {
	h, err := parse(delta)
	if err != nil {
		return header{}, err
	}
	if err := h.checkSizes(baseSize, limit); err != nil {
		return header{}, err
	}
	ops := newOpReader(h)
	for more := true; more; {
		_, more = ops.read()
	}
	return h, ops.finish()
}

// unpack decompresses the literals into out, which must have exactly their length, and verifies
// their checksum.
func (h header) unpack(out []byte) error {
	if !h.zstd {
		copy(out, h.packed)
	} else if err := zframe.Unpack(out, h.packed); err != nil {
		return corruptLiterals(err)
	}
	return h.verify(checksum(out))
}

func (h header) verify(crc uint32) error {
	if crc != h.crc {
		return corrupt("literals have checksum %08x, expected %08x", crc, h.crc)
	}
	return nil
}
