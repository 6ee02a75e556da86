// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

import (
	"hash/crc32"
	"hash/maphash"
	"math/bits"
	"slices"
)

const (
	// maxFingerprinted is the size of the largest item that is recognized in another formatting by
	// its fingerprint. A larger item is recognized by its sketch.
	maxFingerprinted = 64 << 10
	// maxSketched is the number of bytes of an item that its sketch covers.
	maxSketched = 16 << 10
	// minSimilarity is the similarity from which two items may be versions of one item.
	minSimilarity = 0.25
	// maxPaired is the number of items on each side of a gap among which similar items are found. The
	// items before the limit already fill a result.
	maxPaired = 1 << 10
)

// seed is random, so that input cannot be made to collide. Results do not depend on its value.
var seed = maphash.MakeSeed()

// fingerprint returns a hash of the value at offset i, and the value's end. The hash does not depend
// on the order of keys, on space or on escapes.
func fingerprint(b []byte, i int) (hash uint64, end int) {
	opener := b[i]
	if opener != '{' && opener != '[' {
		end = skipValue(b, i)
		if opener == '"' {
			return maphash.Bytes(seed, unquote(b[i:end])) + 1, end
		}
		return maphash.Bytes(seed, b[i:end]), end
	}
	hash = uint64(opener)
	for i = skipSpace(b, i+1); b[i] != '}' && b[i] != ']'; i = skipSeparator(b, i) {
		var first, second uint64
		first, i = fingerprint(b, i)
		if opener == '[' {
			hash = maphash.Comparable(seed, [2]uint64{hash, first})
			continue
		}
		second, i = fingerprint(b, skipSeparator(b, i))
		hash += maphash.Comparable(seed, [2]uint64{first, second})
	}
	return hash, i + 1
}

// sketch is a sample of the features of a value (one-permutation MinHash). It has one byte for each
// of 64 buckets, which is 0 if no feature fell into the bucket.
type sketch [8]uint64

// sketchOf samples the scalars of a value, and each run of six bytes in its strings. Runs of bytes
// suit all scripts, with or without spaces.
func sketchOf(m *meter, v []byte) sketch {
	const window, windowMask = 6, 1<<48 - 1
	var buckets [64]uint32
	add := func(feature uint64) {
		h := (feature + 1) * 0x9e3779b97f4a7c15
		h = (h ^ h>>32) * 0xd6e8feb86659fd93
		buckets[h>>58] = max(buckets[h>>58], uint32(h>>26))
	}
	var key uint64
	i := 0
	for i < min(len(v), maxSketched) {
		start := i
		if c := v[i]; isSpace(c) || c == '{' || c == '}' || c == '[' || c == ']' || c == ',' || c == ':' {
			i++
			continue
		}
		i = skipValue(v, i)
		text := v[start:min(i, maxSketched)]
		if v[start] == '"' {
			text = unquotePrefix(v[start:i], maxSketched-start)
		}
		switch {
		case isAt(v, skipSpace(v, i), ':'):
			key = uint64(crc32.ChecksumIEEE(text)) << 32
		case v[start] != '"' || len(text) <= 2*window:
			add(key | uint64(crc32.ChecksumIEEE(text)))
		default:
			var run uint64
			for _, c := range text {
				run = (run<<8 | uint64(c)) & windowMask
				add(run)
			}
		}
	}
	m.spend(min(i, maxSketched) + i/8)
	var s sketch
	for bucket, h := range buckets {
		if h != 0 {
			s[bucket/8] |= uint64(1+h%255) << (bucket % 8 * 8)
		}
	}
	return s
}

// similarity estimates the share of their features that two values have in common.
func (s *sketch) similarity(other *sketch) float32 {
	used, different := 0, 0
	for i := range s {
		used += countNonzeroBytes(s[i] | other[i])
		different += countNonzeroBytes(s[i] ^ other[i])
	}
	return float32(used-different) / float32(max(used, 1))
}

func countNonzeroBytes(word uint64) int {
	const lows = highs - ones
	return bits.OnesCount64((word&lows + lows | word) & highs)
}

// pairSimilar returns the gaps between the pairs of similar items that have the highest total score.
func pairSimilar(m *meter, was, is items) []gap {
	sketches := func(list items) []sketch {
		found := make([]sketch, min(list.len(), maxPaired))
		for i := range found {
			found[i] = sketchOf(m, list.at(i))
		}
		return found
	}
	a, b := sketches(was), sketches(is)
	// The score grows steeply, so that close pairs win over more pairs that only share boilerplate.
	score := func(i, j int) int32 {
		s := a[i].similarity(&b[j])
		if s < minSimilarity {
			return 0
		}
		return int32(1024 * s * s * s * s)
	}
	// best[i*width+j] is the highest total score of the items from i and j on.
	width := len(b) + 1
	best := make([]int32, (len(a)+1)*width)
	for i := range slices.Backward(a) {
		for j := range slices.Backward(b) {
			at := i*width + j
			best[at] = max(best[at+1], best[at+width], best[at+width+1]+score(i, j))
		}
	}
	m.spend(4 * len(best))
	partners := noPartners(was.len())
	for i, j := 0, 0; i < len(a) && j < len(b); {
		switch at, s := i*width+j, score(i, j); {
		case s > 0 && best[at] == best[at+width+1]+s:
			partners[i] = int32(j)
			i++
			j++
		case best[at] == best[at+width]:
			i++
		default:
			j++
		}
	}
	return gapsOf(partners, is.len())
}
