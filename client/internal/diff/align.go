// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

// gap is a part in which two sequences differ: the second sequence has the range from newStart to
// newEnd in place of the first sequence's range from oldStart to oldEnd.
type gap struct{ oldStart, oldEnd, newStart, newEnd int }

func (g gap) oldLen() int { return g.oldEnd - g.oldStart }
func (g gap) newLen() int { return g.newEnd - g.newStart }

// numbering gives equal keys the same number, and records in which of two sequences each occurs.
type numbering[K comparable] struct {
	numbers map[K]int32
	sides   []side
}

// side is a set of the two sequences.
type side uint8

const (
	inOld side = 1 << iota
	inNew
)

func (n *numbering[K]) add(key K, s side) int32 {
	number, ok := n.numbers[key]
	if !ok {
		number = int32(len(n.sides))
		n.numbers[key] = number
		n.sides = append(n.sides, 0)
	}
	n.sides[number] |= s
	return number
}

func (n *numbering[K]) isShared(number int32) bool { return n.sides[number] == inOld|inNew }

// shared returns the items of a sequence that occur in both sequences, and their positions.
func (n *numbering[K]) shared(sequence []int32) (items, positions []int32) {
	items, positions = make([]int32, 0, len(sequence)), make([]int32, 0, len(sequence))
	for i, number := range sequence {
		if n.isShared(number) {
			items = append(items, number)
			positions = append(positions, int32(i))
		}
	}
	return items, positions
}

// unmatched marks an item of the first sequence that has no partner in the second.
const unmatched = -1

func noPartners(n int) []int32 {
	partners := make([]int32, n)
	for i := range partners {
		partners[i] = unmatched
	}
	return partners
}

// align returns the gaps around a longest common subsequence of a and b. Items that only one
// sequence has cost no search, so any number of them may be removed or added. After maxDistance
// other removals and additions, the rest of both sequences is one gap.
func (n *numbering[K]) align(m *meter, a, b []int32, maxDistance int) []gap {
	x, xPositions := n.shared(a)
	y, yPositions := n.shared(b)
	partners := noPartners(len(a))
	myers(m, x, y, maxDistance, func(i, j int) { partners[xPositions[i]] = yPositions[j] })
	return gapsOf(partners, len(b))
}

// gapsOf returns the gaps between matched items. partners holds the position in the second sequence
// for each item of the first, and newLen is the length of the second.
func gapsOf(partners []int32, newLen int) []gap {
	var gaps []gap
	var next gap
	for i := range len(partners) + 1 {
		j := newLen
		if i < len(partners) {
			j = int(partners[i])
		}
		if j == unmatched {
			continue
		}
		next.oldEnd, next.newEnd = i, j
		if next.oldLen()+next.newLen() > 0 {
			gaps = append(gaps, next)
		}
		next = gap{oldStart: i + 1, newStart: j + 1}
	}
	return gaps
}

// myers calls match for each pair of positions in a longest common subsequence of x and y. It uses
// the greedy algorithm of Myers (1986), whose memory is quadratic in the number of removals and
// additions. At maxDistance, or at the end of the budget, it uses the path that has come furthest.
func myers(m *meter, x, y []int32, maxDistance int, match func(i, j int)) {
	// rows[d][s] is the furthest position in x after d edits of which s are removals, or unmatched.
	// The position in y is then i-s+(d-s).
	var rows [][]int32
	// enter returns the position after the last edit of the path rows[d][s], and the path's previous s.
	enter := func(d, s int) (i, previous int) {
		if d == 0 {
			return 0, 0
		}
		row := rows[d-1]
		i = unmatched
		if s < d && row[s] != unmatched && int(row[s])+d-2*s <= len(y) {
			i, previous = int(row[s]), s
		}
		if s > 0 && row[s-1] != unmatched && int(row[s-1]) < len(x) && int(row[s-1]) >= i {
			i, previous = int(row[s-1])+1, s-1
		}
		return i, previous
	}
	bestD, bestS, furthest := -1, 0, -1
	for d := 0; d <= maxDistance && furthest < len(x)+len(y) && !m.isExhausted(); d++ {
		row := noPartners(d + 1)
		for s := range row {
			start, _ := enter(d, s)
			if start == unmatched || m.isExhausted() {
				continue
			}
			i, j := start, start+d-2*s
			for i < len(x) && j < len(y) && x[i] == y[j] {
				i++
				j++
			}
			m.spend(4 + i - start)
			row[s] = int32(i)
			if i+j > furthest {
				bestD, bestS, furthest = d, s, i+j
			}
		}
		rows = append(rows, row)
	}
	for d, s := bestD, bestS; d >= 0; d-- {
		start, previous := enter(d, s)
		for i := start; i < int(rows[d][s]); i++ {
			match(i, i+d-2*s)
		}
		s = previous
	}
}
