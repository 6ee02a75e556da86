// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

import (
	"bytes"
	"hash/maphash"
	"strconv"
)

const (
	// maxItemDistance limits the search for equal items. It is enough for the changes of a full result.
	maxItemDistance = 2048
	// maxItemChanges is the number of changes that are listed for an item, however little of it remains.
	maxItemChanges = 4
	// maxShortScalar is the size of the longest scalars that are paired only for their position.
	maxShortScalar = 32
)

// items is a run of the items of an array.
type items struct {
	array  []byte
	tokens []token
	// first is the index of tokens[0] in the array.
	first int
}

func (l items) len() int        { return len(l.tokens) }
func (l items) at(i int) []byte { return l.tokens[i].in(l.array) }

func (l items) slice(start, end int) items {
	return items{l.array, l.tokens[start:end], l.first + start}
}

func (l items) segment(i int) string { return strconv.Itoa(l.first + i) }

func (w *walk) compareArrays(from, to []byte) {
	was, is, ok := w.itemsOf(from, to)
	if !ok {
		w.coarse(from, to)
		return
	}
	for was.len() > 0 && is.len() > 0 && bytes.Equal(was.at(0), is.at(0)) {
		was, is = was.slice(1, was.len()), is.slice(1, is.len())
	}
	for was.len() > 0 && is.len() > 0 && bytes.Equal(was.at(was.len()-1), is.at(is.len()-1)) {
		was, is = was.slice(0, was.len()-1), is.slice(0, is.len()-1)
	}
	if hasOneAlignment(was, is) {
		w.compareUnrelated(was, is)
		return
	}
	w.compareAligned(was, is, w.matchEqual(was, is), w.compareUnequal)
}

func hasOneAlignment(was, is items) bool {
	return min(was.len(), is.len()) == 0 || max(was.len(), is.len()) == 1
}

// itemsOf returns the items of two arrays. It may omit the items in their common prefix and suffix,
// and reports false if too many remain.
func (w *walk) itemsOf(from, to []byte) (was, is items, ok bool) {
	was, is = items{array: from, tokens: w.index.tokens[&from[0]]}, items{array: to, tokens: w.index.tokens[&to[0]]}
	if was.tokens != nil && is.tokens != nil {
		return was, is, true
	}
	w.spend(len(from) + len(to))
	was.tokens, is.tokens = nil, nil
	i, j := skipSpace(from, 1), skipSpace(to, 1)
	for ; from[i] != ']' && to[j] != ']'; was.first++ {
		x, afterX := nextToken(from, i)
		y, afterY := nextToken(to, j)
		if !bytes.Equal(x.in(from), y.in(to)) {
			break
		}
		i, j = afterX, afterY
	}
	is.first = was.first
	suffix := commonSuffix(from[i:], to[j:])
	for len(from)-i != len(to)-j || len(from)-i > suffix {
		var t token
		if len(from)-i >= len(to)-j {
			t, i = nextToken(from, i)
			was.tokens = append(was.tokens, t)
		} else {
			t, j = nextToken(to, j)
			is.tokens = append(is.tokens, t)
		}
		if max(was.len(), is.len()) > maxMembers {
			return was, is, false
		}
	}
	return was, is, true
}

// matchEqual returns the gaps between the equal items of two runs.
func (w *walk) matchEqual(was, is items) []gap {
	n := numbering[uint64]{numbers: make(map[uint64]int32, max(was.len(), is.len()))}
	byBytes := func(list items, s side) []int32 {
		numbers := make([]int32, list.len())
		for i := range numbers {
			numbers[i] = n.add(maphash.Bytes(seed, list.at(i)), s)
		}
		w.spend(16 * len(numbers))
		return numbers
	}
	// An item whose bytes the other run lacks may be there in another formatting.
	byContent := func(list items, s side, numbers []int32) {
		for i, number := range numbers {
			item := list.at(i)
			isScalar := item[0] != '"' && !isContainer(item)
			if n.isShared(number) || isScalar || len(item) > maxFingerprinted || w.isExhausted() {
				continue
			}
			w.spend(2 * len(item))
			hash, _ := fingerprint(item, 0)
			numbers[i] = n.add(hash, s)
		}
	}
	a, b := byBytes(was, inOld), byBytes(is, inNew)
	byContent(was, inOld, a)
	byContent(is, inNew, b)

	// Among repeated items, such as flags, a change in place also looks like a removal and a distant addition.
	aligned, inPlace := n.align(w.meter, a, b, maxItemDistance), matchInPlace(a, b)
	alignedChanges, alignedMatches := measure(aligned, len(a))
	inPlaceChanges, inPlaceMatches := measure(inPlace, len(a))
	if inPlaceChanges < alignedChanges && 2*inPlaceMatches > alignedMatches {
		return inPlace
	}
	return aligned
}

// matchInPlace returns the gaps between the items that are equal at the same position.
func matchInPlace(a, b []int32) []gap {
	partners := noPartners(len(a))
	for i := range min(len(a), len(b)) {
		if a[i] == b[i] {
			partners[i] = int32(i)
		}
	}
	return gapsOf(partners, len(b))
}

// measure returns the least number of changes that gaps cause, and the number of items between them.
func measure(gaps []gap, oldLen int) (changes, matches int) {
	matches = oldLen
	for _, g := range gaps {
		changes += max(g.oldLen(), g.newLen())
		matches -= g.oldLen()
	}
	return changes, matches
}

// compareAligned calls compareGap for each gap, and compares the items between the gaps in pairs.
func (w *walk) compareAligned(was, is items, gaps []gap, compareGap func(was, is items)) {
	i, j := 0, 0
	for _, g := range append(gaps, gap{was.len(), was.len(), is.len(), is.len()}) {
		for ; i < g.oldStart; i, j = i+1, j+1 {
			w.comparePair(was.slice(i, i+1), is.slice(j, j+1))
		}
		compareGap(was.slice(i, g.oldEnd), is.slice(j, g.newEnd))
		i, j = g.oldEnd, g.newEnd
	}
}

// compareUnequal compares two runs that have no equal items.
func (w *walk) compareUnequal(was, is items) {
	if hasOneAlignment(was, is) || w.stopped() || w.isExhausted() {
		w.compareUnrelated(was, is)
		return
	}
	w.compareAligned(was, is, pairSimilar(w.meter, was, is), w.compareUnrelated)
}

// compareUnrelated compares two runs that have no similar items. It pairs all items of runs of the
// same length, and otherwise only leading short scalars, whose similarity means little.
func (w *walk) compareUnrelated(was, is items) {
	isShort := func(item []byte) bool { return !isContainer(item) && len(item) <= maxShortScalar }
	for was.len() > 0 && is.len() > 0 {
		if was.len() != is.len() && (!isShort(was.at(0)) || !isShort(is.at(0))) {
			break
		}
		w.comparePair(was.slice(0, 1), is.slice(0, 1))
		was, is = was.slice(1, was.len()), is.slice(1, is.len())
	}
	w.replace(was, is)
}

// replace reports the items of was as removed, and those of is as added.
func (w *walk) replace(was, is items) {
	for i := 0; i < was.len() && w.hasCapacity(); i++ {
		w.at(was.segment(i), was.segment(i), func() { w.report(Removed, was.at(i), nil) })
	}
	for j := 0; j < is.len() && w.hasCapacity(); j++ {
		w.at(is.segment(j), is.segment(j), func() { w.report(Added, nil, is.at(j)) })
	}
}

// comparePair compares two runs of one item each. If they differ in many places, it may
// report that another item has replaced it.
func (w *walk) comparePair(was, is items) {
	from, to := was.at(0), is.at(0)
	if bytes.Equal(from, to) || !w.hasCapacity() {
		return
	}
	before := w.findings
	w.at(was.segment(0), is.segment(0), func() { w.compare(from, to) })
	if !w.stopped() && w.isReplaced(before, from, to) {
		w.findings = before
		w.replace(was, is)
	}
}

// isReplaced reports whether the findings since before mean that from and to are different items.
// That is so if little of from remains. Messages can consist mostly of equal metadata, so a new id
// lowers the threshold.
func (w *walk) isReplaced(before findings, from, to []byte) bool {
	lost := w.lost - before.lost
	switch {
	case len(w.differences)-len(before.differences) <= maxItemChanges:
		return false
	case w.newIDs > before.newIDs:
		return lost > len(from)/16
	case lost <= len(from)/2:
		return false
	}
	a, b := sketchOf(w.meter, from), sketchOf(w.meter, to)
	return a.similarity(&b) < 2*minSimilarity
}
