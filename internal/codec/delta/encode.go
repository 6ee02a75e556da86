// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

import (
	"sync"

	"github.com/hawserdb/hawser/internal/codec/zframe"
)

const (
	// minPacked is the minimum number of literal bytes worth compressing.
	minPacked = 64
	// maxThorough is the size above which literals use the fast compression level.
	maxThorough = 1 << 20
	// keepScratch is the size of the largest buffer that Encode keeps in its pool for reuse.
	keepScratch = 4 << 20
)

// scratch holds the working memory of one Encode call.
type scratch struct {
	w     opWriter
	index index
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// Encode returns a delta from base to target. It retains neither argument. The result may be longer
// than target if the two have nothing in common.
func Encode(base, target []byte) []byte {
	d, _ := EncodeWithin(base, target, len(target))
	return d
}

// EncodeWithin is like [Encode] but returns false as soon as the delta would insert more than
// maxLiterals bytes. This limits the time and memory spent on large states with little in common.
func EncodeWithin(base, target []byte, maxLiterals int) ([]byte, bool) {
	return encode(base, target, maxLiterals, header.appendPacked)
}

// EncodePlain is like [EncodeWithin] but does not compress the literals, for readers without zstd.
func EncodePlain(base, target []byte, maxLiterals int) ([]byte, bool) {
	return encode(base, target, maxLiterals, header.appendPlain)
}

func encode(base, target []byte, maxLiterals int, write func(h header, dst, literals []byte) []byte) ([]byte, bool) {
	s := scratches.Get().(*scratch)
	defer s.release()
	s.w = opWriter{ops: s.w.ops[:0], literals: s.w.literals[:0]}
	if !s.match(base, target, maxLiterals) {
		return nil, false
	}
	return s.result(base, target, write), true
}

// result returns the delta that consists of the ops and literals in s.
func (s *scratch) result(base, target []byte, write func(h header, dst, literals []byte) []byte) []byte {
	h := header{
		BaseSize: int64(len(base)), Size: int64(len(target)),
		literals: int64(len(s.w.literals)), crc: checksum(s.w.literals), ops: s.w.ops,
	}
	return write(h, make([]byte, 0, maxHeader+len(h.ops)+len(s.w.literals)/2), s.w.literals)
}

// appendPlain appends the delta with uncompressed literals.
func (h header) appendPlain(dst, literals []byte) []byte {
	return append(h.appendHead(dst, formatRaw), literals...)
}

// appendPacked appends the delta, compressing the literals if that saves space.
func (h header) appendPacked(dst, literals []byte) []byte {
	start := len(dst)
	dst = h.appendHead(dst, formatZstd)
	head := len(dst)
	if len(literals) >= minPacked {
		effort := zframe.Thorough
		if len(literals) > maxThorough {
			effort = zframe.Fast
		}
		dst = zframe.Pack(dst, literals, effort)
		if len(dst)-head < len(literals) {
			return dst
		}
	}
	dst[start] = formatRaw
	return append(dst[:head], literals...)
}

// match writes the ops for the common prefix, the matches in the middle, and the common suffix. It
// returns false if more than maxLiterals literal bytes are needed.
func (s *scratch) match(base, target []byte, maxLiterals int) bool {
	prefix := commonPrefix(base, target)
	if prefix < minNear {
		prefix = 0
	}
	suffix := commonSuffix(base[prefix:], target[prefix:])
	if suffix < minNear {
		suffix = 0
	}
	if prefix > 0 {
		s.w.copy(0, prefix)
	}
	end := len(target) - suffix
	if prefix < end {
		m := matcher{base: base, target: target[:end], index: &s.index, w: &s.w, done: prefix}
		if !m.run(len(base)-suffix, maxLiterals) {
			return false
		}
	}
	if suffix > 0 {
		s.w.copy(len(base)-suffix, suffix)
	}
	s.w.finish()
	return true
}

// release returns s to the pool, dropping oversized buffers.
func (s *scratch) release() {
	if cap(s.w.literals) > keepScratch || cap(s.w.ops) > keepScratch {
		s.w = opWriter{}
	}
	if 4*cap(s.index.first) > keepScratch {
		s.index = index{}
	}
	scratches.Put(s)
}
