// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

import (
	"fmt"
	"math"
	"strings"
	"unicode/utf8"
)

const (
	// contextLength is the number of unchanged characters that are shown on each side of an edit.
	contextLength = 30
	// maxEditLength is the number of characters that are shown of an edit's old and new text.
	maxEditLength = 160
	// maxEdits limits the edits of one string, and maxTotalEdits those of a result. Each string may
	// have one edit beyond the total.
	maxEdits, maxTotalEdits = 50, 2000
	// omitted marks the place of text that is not shown.
	omitted = "..."
)

// formatter formats the values of one result.
type formatter struct {
	*meter
	// limit is the number of characters that are shown of a value.
	limit int
	// wholeBytes and edits are the unused parts of Limits.Whole and maxTotalEdits.
	wholeBytes, edits int
}

func format(m *meter, differences []difference, limits Limits) []Change {
	f := formatter{meter: m, limit: limits.Value, wholeBytes: limits.Whole, edits: maxTotalEdits}
	var changes []Change
	for _, d := range differences {
		if m.isCanceled {
			break
		}
		m.spend(1 + (len(d.from)+len(d.to))/8)
		changes = append(changes, f.change(d))
	}
	return changes
}

func (f *formatter) change(d difference) Change {
	c := Change{Kind: d.kind, Path: d.path, OldPath: d.oldPath}
	from, isOldCut := compact(d.from, f.limit)
	to, isNewCut := compact(d.to, f.limit)
	isLong := isOldCut || isNewCut
	isWhole := isLong && len(d.from)+len(d.to) <= f.wholeBytes
	if isWhole {
		f.wholeBytes -= len(d.from) + len(d.to)
	}
	c.Shortened = isLong && !isWhole

	switch {
	case d.kind == Changed && d.from[0] == '"' && d.to[0] == '"':
		a, b := unquote(d.from), unquote(d.to)
		if isLong {
			c.Edits = f.editsOf(a, b)
		}
		if c.Shortened {
			c.Old, c.New = f.excerpts(d, a, b, isOldCut && isNewCut)
		} else {
			from, to = escapePair(a, b)
			c.Old, c.New = `"`+from+`"`, `"`+to+`"`
		}
	case isWhole:
		c.Old, _ = compact(d.from, math.MaxInt32)
		c.New, _ = compact(d.to, math.MaxInt32)
	case isOldCut && isNewCut && from == to:
		c.Old, c.New = f.rawExcerpts(d)
	default:
		c.Old, c.New = from+markIf(isOldCut, d.from), to+markIf(isNewCut, d.to)
	}
	return c
}

// markIf returns the end of a shortened value, or "" if the value is not shortened.
func markIf(isShortened bool, v []byte) string {
	if !isShortened {
		return ""
	}
	return fmt.Sprintf("%s (%d bytes)", omitted, len(v))
}

// compact returns the first limit characters of a JSON value, without space between its tokens and
// without needless escapes.
func compact(v []byte, limit int) (_ string, isCut bool) {
	var out strings.Builder
	i := 0
	for ; i < len(v) && limit > 0; i = skipSpace(v, i+1) {
		out.WriteByte(v[i])
		limit--
		if v[i] != '"' {
			continue
		}
		end := len(v)
		if i > 0 {
			end = skipString(v, i)
		}
		text := head(unquotePrefix(v[i:end], utf8.UTFMax*min(limit, end-i, math.MaxInt32/utf8.UTFMax)), limit)
		out.WriteString(escape(text))
		if limit -= utf8.RuneCount(text); limit <= 0 {
			return out.String(), true
		}
		out.WriteByte('"')
		limit--
		i = end - 1
	}
	return out.String(), i < len(v)
}

// excerpts returns the parts of two strings around their first difference. a and b are their texts.
// It omits their start only if both are long.
func (f *formatter) excerpts(d difference, a, b []byte, areLong bool) (from, to string) {
	same := a[:runeStart(a, commonPrefix(a, b))]
	opening, start := `"`, 0
	if areLong && len(head(same, f.limit*3/4)) < len(same) {
		opening, start = `"`+omitted, len(same)-len(tail(same, f.limit/2))
	}
	x, y := head(a[start:], f.limit-1), head(b[start:], f.limit-1)
	closing := func(v []byte, isComplete bool) string {
		if isComplete {
			return `"`
		}
		return markIf(true, v)
	}
	from, to = escapePair(x, y)
	return opening + from + closing(d.from, len(x) == len(a)), opening + to + closing(d.to, len(y) == len(b))
}

// rawExcerpts returns the stored bytes of two values around their first difference.
func (f *formatter) rawExcerpts(d difference) (from, to string) {
	same := d.from[:runeStart(d.from, commonPrefix(d.from, d.to))]
	start := len(same) - len(tail(same, f.limit/2))
	excerpt := func(v []byte) string { return omitted + escape(head(v[start:], f.limit)) + markIf(true, v) }
	return excerpt(d.from), excerpt(d.to)
}

// editsOf returns the changed passages of two different texts.
func (f *formatter) editsOf(a, b []byte) []Edit {
	gaps := changedWords(f.meter, a, b, max(min(f.edits, maxEdits), 1))
	f.edits -= len(gaps)
	edits := make([]Edit, len(gaps))
	for i, g := range gaps {
		// The context ends at the neighbouring edits, because it must be the same in both texts.
		start, end := 0, len(a)
		if i > 0 {
			start = gaps[i-1].oldEnd
		}
		if i+1 < len(gaps) {
			end = gaps[i+1].oldStart
		}
		before, after := contextBefore(a[start:g.oldStart]), contextAfter(a[g.oldEnd:end])
		x, y := head(a[g.oldStart:g.oldEnd], maxEditLength), head(b[g.newStart:g.newEnd], maxEditLength)
		from, to := escapePair(x, y)
		edits[i] = Edit{
			Before: edge(len(before) == g.oldStart) + escape(before),
			Old:    from + markRest(g.oldLen()-len(x)),
			New:    to + markRest(g.newLen()-len(y)),
			After:  escape(after) + edge(g.oldEnd+len(after) == len(a)),
		}
	}
	return edits
}

// contextBefore returns the end of a text, extended to the start of a word.
func contextBefore(text []byte) []byte {
	start := len(text) - len(tail(text, contextLength))
	return text[shrinkToWord(start, func(n int, isEdge func([]byte, int) bool) bool { return isEdge(text, n) }):]
}

// contextAfter returns the start of a text, extended to the end of a word.
func contextAfter(text []byte) []byte {
	rest := len(text) - len(head(text, contextLength))
	rest = shrinkToWord(rest, func(n int, isEdge func([]byte, int) bool) bool { return isEdge(text, len(text)-n) })
	return text[:len(text)-rest]
}

// edge returns a quote for the start or the end of a string, and otherwise the mark of an omission.
func edge(isEnd bool) string {
	if isEnd {
		return `"`
	}
	return omitted
}

// markRest returns the mark for n omitted bytes of an edit, or "" for none.
func markRest(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%s (%d more bytes) %s", omitted, n, omitted)
}
