// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

const (
	// minNear and minFar are the minimum match lengths that are worth a copy. A copy from the
	// expected position in the base costs three bytes, and needs minNear. A copy from any other
	// position costs about five bytes, and needs minFar. Literals cost about a quarter of their
	// length after compression.
	minNear, minFar = 8, 28
	// goodNear is the length at which a match at the expected base position ends the search.
	goodNear = 64
	// maxCandidates limits the base positions that are compared with one target position.
	maxCandidates = 4
	// The search step grows after every stepInterval unmatched bytes, up to maxStep. The step is
	// always odd, because index entries are a power of two apart and an even step could miss all of
	// them.
	stepInterval, maxStep = 32 << 10, 33
	// hashed is the number of bytes of the base that are hashed for each index entry.
	hashed = 16
	// k0 and k1 are the multipliers of the hash function. Neither is even.
	k0, k1 = 0x9E3779B97F4A7C15, 0xC2B2AE3D27D4EB4F
	// seenBits sizes the bit filter index.seen. The filter has this many bits for each bucket of
	// the hash table index.first.
	seenBits = 8
	// spacing is the distance between index entries. It is increased for bases that would need more
	// than maxEntries.
	spacing, maxEntries = 16, 1 << 20
	// The index covers the changed region of the base and some bytes on both sides, because new
	// text resembles its surroundings. Each side gets margin bytes for every target byte that
	// remains to be encoded, up to maxMargin bytes.
	margin, maxMargin = 128, 256 << 10
)

// index is a hash table that maps short byte sequences to their positions in the base.
type index struct {
	first []uint32 // first entry for each hash, 1-based; 0 for none
	next  []uint32 // for each entry, the next entry with the same hash
	shift uint     // the right shift that reduces a hash to an index into the slice first
	// seen is a bit filter on the first 8 bytes of each indexed position. It has few false
	// positives and is small enough to stay in the L1 cache.
	seen      []uint64
	seenShift uint
	start     int // the offset in the base of the first indexed position
	spacing   int
}

// build indexes base[from:to]. Entries with the same hash are chained in base order, so that a
// lookup finds the start of a long run, which gives the longest copy.
func (x *index) build(base []byte, from, to int) {
	x.start, x.spacing = from, spacing
	for (to-from)/x.spacing > maxEntries {
		x.spacing *= 2
	}
	n := max(to-from-hashed+x.spacing, 0) / x.spacing
	size := 1 << bits.Len(uint(max(n, 1<<8)))
	x.shift = uint(64 - bits.TrailingZeros(uint(size)))
	x.first = entries(x.first, size)
	clear(x.first)
	x.next = entries(x.next, n)
	x.seen = entries(x.seen, size*seenBits/64)
	x.seenShift = x.shift - uint(bits.TrailingZeros(seenBits))
	clear(x.seen)
	for i := n - 1; i >= 0; i-- {
		at := base[from+i*x.spacing:]
		h := x.hash(at)
		x.next[i] = x.first[h]
		x.first[h] = uint32(i) + 1
		bit := binary.LittleEndian.Uint64(at) * k0 >> x.seenShift
		x.seen[bit/64] |= 1 << (bit % 64)
	}
}

// entries returns a slice of n elements with undefined values, reusing s if it has the capacity.
func entries[N uint32 | uint64](s []N, n int) []N {
	if cap(s) < n {
		return make([]N, n)
	}
	return s[:n]
}

// position returns the offset in the base that an index entry stands for, and the next entry with
// the same hash.
func (x *index) position(entry uint32) (at int, next uint32) {
	return x.start + int(entry-1)*x.spacing, x.next[entry-1]
}

// mayHave reports whether an indexed position of the base may begin with the 8 bytes in word.
func (x *index) mayHave(word uint64) bool {
	bit := word * k0 >> (x.seenShift & 63)
	return x.seen[bit/64]>>(bit%64)&1 != 0
}

// hash hashes the start of b, which must be at least hashed bytes long.
func (x *index) hash(b []byte) uint64 {
	lo, hi := binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])
	return (lo*k0 ^ bits.RotateLeft64(hi*k1, 29)) * k0 >> x.shift
}

// matcher encodes target[done:] as copies from base and literals.
type matcher struct {
	base, target []byte
	index        *index
	w            *opWriter
	done         int // target bytes already encoded
}

// run encodes the rest of the target, starting at offset m.done. The argument to is the offset in
// the base at which the changed region ends. run returns false as soon as the delta needs more than
// maxLiterals literal bytes.
func (m *matcher) run(to, maxLiterals int) bool {
	around := min(margin*(len(m.target)-m.done), maxMargin)
	m.index.build(m.base, max(m.done-around, 0), min(to+around, len(m.base)))
	return m.scan(maxLiterals)
}

// scan searches for matches like the method run, but does not rebuild the index of the base.
func (m *matcher) scan(maxLiterals int) bool {
	for i := m.done; i+hashed <= len(m.target); {
		if i = m.skip(i, m.done+maxLiterals-len(m.w.literals)); i+hashed > len(m.target) {
			break
		}
		c := m.find(i)
		if c.length == 0 {
			if len(m.w.literals)+i-m.done > maxLiterals {
				return false
			}
			i += m.step(i)
			continue
		}
		m.w.insert(m.target[m.done : i-c.before])
		m.w.copy(c.at-c.before, c.before+c.length)
		i += c.length
		m.done = i
	}
	if len(m.w.literals)+len(m.target)-m.done > maxLiterals {
		return false
	}
	m.w.insert(m.target[m.done:])
	return true
}

// step returns how many bytes the search advances in the target if no match starts at offset i.
func (m *matcher) step(i int) int { return min(1+2*((i-m.done)/stepInterval), maxStep) }

// skip returns the first position at or after i where find might succeed, or a position past last.
// It rejects most positions much more cheaply than find.
func (m *matcher) skip(i, last int) int {
	target, x := m.target, m.index
	next := int(m.w.next)
	var from uint64 // the 8 bytes of the base that follow the range that the delta copied last
	isNear := next+minNear <= len(m.base)
	if isNear {
		from = binary.LittleEndian.Uint64(m.base[next:])
	}
	last = min(last, len(target)-hashed)
	ahead := next - m.done // the offset from a target position to its base position, assuming that bytes were replaced one for one
	for i <= last {
		step := m.step(i)
		end := min(last, m.done+((i-m.done)/stepInterval+1)*stepInterval-1) // last position with this step size
		for ; i <= end; i += step {
			word := binary.LittleEndian.Uint64(target[i:])
			if isNear && word == from || x.mayHave(word) && x.first[x.hash(target[i:])] != 0 {
				return i
			}
			if at := i + ahead; at+minNear <= len(m.base) && binary.LittleEndian.Uint64(m.base[at:]) == word {
				return i
			}
		}
	}
	return i
}

// match is a run of bytes that is equal in the base and the target. at is its anchor position in
// the base. The run extends length bytes forward from there, and before bytes backward.
type match struct{ at, before, length int }

// find returns the best match for target[i:], or a zero-length match if none is worth a copy.
// Failed comparisons cost at most a small multiple of the returned match's length, so malicious
// input cannot slow it down.
func (m *matcher) find(i int) match {
	word := binary.LittleEndian.Uint64(m.target[i:])
	best := m.near(i, word)
	if best.length >= goodNear {
		return best
	}
	minLength := minFar
	if best.length > 0 {
		minLength = best.length + minFar - minNear
	}
	entry := m.index.first[m.index.hash(m.target[i:])]
	for range maxCandidates {
		if entry == 0 {
			break
		}
		var at int
		at, entry = m.index.position(entry)
		if binary.LittleEndian.Uint64(m.base[at:]) != word {
			continue
		}
		c := match{at: at, length: commonPrefix(m.base[at:], m.target[i:]), before: commonSuffix(m.base[:at], m.target[m.done:i])}
		if c.before+c.length >= minLength {
			best, minLength = c, c.before+c.length+1
		}
	}
	return best
}

// near tries the two base positions where a match is most likely. After an insertion, the match is
// at the end of the last copy. After a replacement of equal length, the match is further on by the
// number of pending literals.
func (m *matcher) near(i int, word uint64) match {
	var best match
	for _, at := range [...]int{int(m.w.next), int(m.w.next) + i - m.done} {
		if at+minNear > len(m.base) || binary.LittleEndian.Uint64(m.base[at:]) != word {
			continue
		}
		if n := commonPrefix(m.base[at:], m.target[i:]); n > best.length {
			best = match{at: at, length: n}
		}
	}
	return best
}

// commonPrefix returns the length of the common prefix of a and b.
func commonPrefix(a, b []byte) int {
	n := min(len(a), len(b))
	i := 0
	for ; i+256 <= n && bytes.Equal(a[i:i+256], b[i:i+256]); i += 256 {
	}
	for ; i+8 <= n; i += 8 {
		if x := binary.LittleEndian.Uint64(a[i:]) ^ binary.LittleEndian.Uint64(b[i:]); x != 0 {
			return i + bits.TrailingZeros64(x)/8
		}
	}
	for i < n && a[i] == b[i] {
		i++
	}
	return i
}

// commonSuffix returns the length of the common suffix of a and b.
func commonSuffix(a, b []byte) int {
	n := min(len(a), len(b))
	a, b = a[len(a)-n:], b[len(b)-n:]
	for ; n >= 256 && bytes.Equal(a[n-256:n], b[n-256:n]); n -= 256 {
	}
	for ; n >= 8; n -= 8 {
		if x := binary.LittleEndian.Uint64(a[n-8:]) ^ binary.LittleEndian.Uint64(b[n-8:]); x != 0 {
			return len(a) - n + bits.LeadingZeros64(x)/8
		}
	}
	for n > 0 && a[n-1] == b[n-1] {
		n--
	}
	return len(a) - n
}
