// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

import (
	"bytes"
	"unicode/utf8"
)

// maxGap is the maximum number of equal bytes between two differences that are reported as one
// range.
const maxGap = 32

// compareBytes skips the common prefix and suffix. It compares the remainders byte by byte if they
// have the same length, and otherwise reports them as one range.
func compareBytes(from, to []byte, limits Limits) Result {
	begin := commonPrefix(from, to)
	end := commonSuffix(from[begin:], to[begin:])
	was, is := from[begin:len(from)-end], to[begin:len(to)-end]
	if len(was) != len(is) {
		return Result{Ranges: []Range{{Old: spanAt(begin, len(was)), New: spanAt(begin, len(is))}}}
	}
	var r Result
	for at := 0; at < len(was); {
		n := differing(was[at:], is[at:])
		if len(r.Ranges) == limits.Changes-1 && at+n < len(was) {
			n, r.Truncated = len(was)-at, true
		}
		r.Ranges = append(r.Ranges, Range{Old: spanAt(begin+at, n), New: spanAt(begin+at, n)})
		at += n
		at += commonPrefix(was[at:], is[at:])
	}
	return r
}

// differing returns the length of the leading range in which a and b differ. The range ends before
// the first run of more than maxGap equal bytes. a and b must have the same length.
func differing(a, b []byte) int {
	last := 0
	for i := range a {
		if a[i] != b[i] {
			last = i
		} else if i-last > maxGap {
			break
		}
	}
	return last + 1
}

// isText reports whether a state is UTF-8 without NUL bytes.
func isText(state []byte) bool { return utf8.Valid(state) && bytes.IndexByte(state, 0) < 0 }

func spanAt(begin, n int) Span { return Span{Start: int64(begin), End: int64(begin + n)} }

// blockSize is the number of bytes that commonPrefix and commonSuffix compare at once.
const blockSize = 256

func commonPrefix(a, b []byte) int {
	i, n := 0, min(len(a), len(b))
	for i+blockSize <= n && bytes.Equal(a[i:i+blockSize], b[i:i+blockSize]) {
		i += blockSize
	}
	for i < n && a[i] == b[i] {
		i++
	}
	return i
}

func commonSuffix(a, b []byte) int {
	n := min(len(a), len(b))
	a, b = a[len(a)-n:], b[len(b)-n:]
	i := n
	for i >= blockSize && bytes.Equal(a[i-blockSize:i], b[i-blockSize:i]) {
		i -= blockSize
	}
	for i > 0 && a[i-1] == b[i-1] {
		i--
	}
	return n - i
}
