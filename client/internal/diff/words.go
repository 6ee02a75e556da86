// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

import (
	"bytes"
	"unicode"
	"unicode/utf8"
)

const (
	// maxWord is the size of the longest word. A longer word is split.
	maxWord = 32
	// maxWordBytes is the total size of two passages whose words are aligned. Longer passages are
	// first divided at a part of anchorSize bytes that both have.
	maxWordBytes, anchorSize = 64 << 10, 64
	// maxWordDistance limits the search for equal words.
	maxWordDistance = 512
	// minUnchanged is the size of the shortest unchanged text that separates two edits.
	minUnchanged = 12
)

// wordDiff finds the changed passages of two texts.
type wordDiff struct {
	*meter
	from, to []byte
	// limit is the maximum number of gaps. The last gap covers all further changes.
	limit int
	gaps  []gap
}

// changedWords returns at most limit gaps, in bytes, outside of which two texts are equal.
func changedWords(m *meter, from, to []byte, limit int) []gap {
	d := wordDiff{meter: m, from: from, to: to, limit: limit}
	d.compare(gap{0, len(from), 0, len(to)})
	return d.gaps
}

func (d *wordDiff) compare(g gap) {
	g = trimWords(d.from, d.to, g)
	switch {
	case g.oldLen()+g.newLen() == 0:
	case g.oldLen() == 0 || g.newLen() == 0 || len(d.gaps) == d.limit || d.isExhausted():
		d.add(g)
	case g.oldLen()+g.newLen() <= maxWordBytes:
		d.alignWords(g)
	default:
		i, j, ok := d.findAnchor(g)
		if !ok {
			d.add(g)
			return
		}
		d.compare(gap{g.oldStart, i, g.newStart, j})
		d.compare(gap{i, g.oldEnd, j, g.newEnd})
	}
}

func (d *wordDiff) add(g gap) {
	if n := len(d.gaps); n > 0 && (n == d.limit || g.oldStart-d.gaps[n-1].oldEnd < minUnchanged) {
		d.gaps[n-1].oldEnd, d.gaps[n-1].newEnd = g.oldEnd, g.newEnd
		return
	}
	d.gaps = append(d.gaps, g)
}

// findAnchor returns the offsets of a part that both passages contain. In a repetitive text, it
// prefers an occurrence near the expected place.
func (d *wordDiff) findAnchor(g gap) (i, j int, ok bool) {
	if g.oldLen() < 8*anchorSize {
		return 0, 0, false
	}
	const slack = 4 << 10
	for _, quarters := range []int{2, 1, 3} {
		i = runeStart(d.from, g.oldStart+g.oldLen()/4*quarters)
		anchor := d.from[i : i+anchorSize]
		byStart, byEnd := g.newStart+(i-g.oldStart), g.newEnd-(g.oldEnd-i)
		for _, j := range []int{byStart, byEnd} {
			if j >= g.newStart && j <= g.newEnd && bytes.HasPrefix(d.to[j:g.newEnd], anchor) {
				return i, j, true
			}
		}
		d.spend(g.newLen())
		start := max(g.newStart, min(byStart, byEnd)-slack)
		if found := bytes.Index(d.to[start:g.newEnd], anchor); found >= 0 {
			return i, start + found, true
		}
	}
	return 0, 0, false
}

func (d *wordDiff) alignWords(g gap) {
	d.spend(8 * (g.oldLen() + g.newLen()))
	n := numbering[string]{numbers: map[string]int32{}}
	split := func(text []byte, start, end int, s side) (words []int32, offsets []int) {
		passage := string(text[start:end])
		for i := start; i < end; {
			next := wordEnd(text[:end], i)
			words = append(words, n.add(passage[i-start:next-start], s))
			offsets = append(offsets, i)
			i = next
		}
		return words, append(offsets, end)
	}
	a, oldOffsets := split(d.from, g.oldStart, g.oldEnd, inOld)
	b, newOffsets := split(d.to, g.newStart, g.newEnd, inNew)
	for _, words := range n.align(d.meter, a, b, maxWordDistance) {
		d.add(gap{oldOffsets[words.oldStart], oldOffsets[words.oldEnd], newOffsets[words.newStart], newOffsets[words.newEnd]})
	}
}

// trimWords removes the words from both ends of a gap that two texts have in common.
func trimWords(a, b []byte, g gap) gap {
	x, y := a[g.oldStart:g.oldEnd], b[g.newStart:g.newEnd]
	prefix := commonPrefix(x, y)
	if prefix == len(x) && prefix == len(y) {
		return gap{g.oldEnd, g.oldEnd, g.newEnd, g.newEnd}
	}
	prefix = shrinkToWord(prefix, func(n int, isEdge func([]byte, int) bool) bool { return isEdge(x, n) && isEdge(y, n) })
	x, y = x[prefix:], y[prefix:]
	suffix := shrinkToWord(commonSuffix(x, y), func(n int, isEdge func([]byte, int) bool) bool {
		return isEdge(x, len(x)-n) && isEdge(y, len(y)-n)
	})
	return gap{g.oldStart + prefix, g.oldEnd - suffix, g.newStart + prefix, g.newEnd - suffix}
}

// shrinkToWord returns the largest size up to n that ends between two words, or else between two
// characters. fits applies isEdge to the offsets that a size stands for.
func shrinkToWord(n int, fits func(n int, isEdge func(text []byte, i int) bool) bool) int {
	for _, isEdge := range []func([]byte, int) bool{isWordEdge, isRuneEdge} {
		for size := n; size > n-maxWord; size-- {
			if size == 0 || fits(size, isEdge) {
				return size
			}
		}
	}
	return n
}

func isRuneEdge(text []byte, i int) bool { return i == len(text) || utf8.RuneStart(text[i]) }

func isWordEdge(text []byte, i int) bool {
	if i == 0 || i == len(text) {
		return true
	}
	before, _ := utf8.DecodeLastRune(text[:i])
	after, _ := utf8.DecodeRune(text[i:])
	return isRuneEdge(text, i) && !continuesWord(before, after)
}

// wordEnd returns the end of the word that begins at start.
func wordEnd(text []byte, start int) int {
	before, size := firstRune(text[start:])
	i := start + size
	for i < len(text) && i-start < maxWord {
		r, size := firstRune(text[i:])
		if !continuesWord(before, r) {
			break
		}
		before = r
		i += size
	}
	return i
}

// continuesWord reports whether two neighbouring characters belong to one word. In a script without
// spaces, each character is a word, and so is each space and each punctuation mark.
func continuesWord(before, r rune) bool {
	return unicode.IsMark(r) || (isWordRune(before) && isWordRune(r))
}

func isWordRune(r rune) bool {
	if r >= utf8.RuneSelf && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar) {
		return false
	}
	return unicode.IsLetter(r) || unicode.IsDigit(r) || unicode.IsMark(r)
}
