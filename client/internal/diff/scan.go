// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

const (
	// invalid is the offset that the functions of this file return for a syntax error.
	invalid = -1
	// maxNesting is the nesting depth up to which encoding/json accepts a document.
	maxNesting = 10_000
	// maxTwinDepth limits how often a byte is compared with the other document during validation.
	maxTwinDepth = 8
	// minIndexed is the size of the smallest container that an index records.
	minIndexed = 4 << 10
	// maxIndexed limits the size of an index, in tokens. A container counts as containerCost tokens
	// in addition to its own.
	maxIndexed, containerCost = 1 << 21, 16
)

// token locates a key or a value in its container.
type token struct{ start, end int32 }

func (t token) in(container []byte) []byte { return container[t.start:t.end] }

// index records the tokens of large containers while it validates a document. A comparison
// therefore scans most bytes once, however deeply they are nested.
type index struct {
	// tokens holds the items of each array, and the keys and values of each object, by the address of
	// the container's first byte.
	tokens map[*byte][]token
	// open holds the tokens of the containers that are being scanned.
	open []token
	size int
}

// parse returns the value of a JSON document, without the space around it. It reports false if the
// document is not valid. twin is nil, or a parsed value that the document probably resembles.
func (x *index) parse(document, twin []byte) ([]byte, bool) {
	if len(document) > math.MaxInt32 {
		return nil, false
	}
	x.size = 0 // each document has its own limit
	start := skipSpace(document, 0)
	end := x.skip(document, start, 0, twin)
	if end == invalid || skipSpace(document, end) != len(document) {
		return nil, false
	}
	return document[start:end], true
}

// skipValue returns the end of the value that begins at i.
func skipValue(b []byte, i int) int { return (*index)(nil).skip(b, i, 0, nil) }

// skip returns the end of the value that begins at i. A nil index records nothing. twin is nil, or
// the valid value at the same place in the other document, whose bytes need no second validation.
func (x *index) skip(b []byte, i, depth int, twin []byte) int {
	if i == len(b) {
		return invalid
	}
	if twin != nil && (twin[0] == '"' || isContainer(twin)) && bytes.HasPrefix(b[i:], twin) {
		return i + len(twin)
	}
	switch b[i] {
	case '"':
		return skipString(b, i)
	case '{':
		return x.skipContainer(b, i, depth, '}', twin)
	case '[':
		return x.skipContainer(b, i, depth, ']', twin)
	case 't':
		return skipLiteral(b, i, "true")
	case 'f':
		return skipLiteral(b, i, "false")
	case 'n':
		return skipLiteral(b, i, "null")
	}
	return skipNumber(b, i)
}

func (x *index) skipContainer(b []byte, start, depth int, closer byte, twin []byte) int {
	if depth == maxNesting {
		return invalid
	}
	i := skipSpace(b, start+1)
	if isAt(b, i, closer) {
		return i + 1
	}
	first, isRecorded := 0, x != nil
	if isRecorded {
		first = len(x.open)
	}
	var twins []token
	if len(twin) >= minIndexed && depth < maxTwinDepth {
		twins = x.tokens[&twin[0]]
	}
	for isKey := closer == '}'; ; isKey = closer == '}' && !isKey {
		if isKey && !isAt(b, i, '"') {
			return invalid
		}
		var next []byte
		if len(twins) > 0 {
			next, twins = twins[0].in(twin), twins[1:]
		}
		end := x.skip(b, i, depth+1, next)
		if end == invalid {
			return invalid
		}
		if isRecorded {
			x.open = append(x.open, token{int32(i - start), int32(end - start)})
			if isRecorded = len(x.open) <= 2*maxMembers; !isRecorded {
				x.open = x.open[:first]
			}
		}
		i = skipSpace(b, end)
		switch {
		case isKey && isAt(b, i, ':'), !isKey && isAt(b, i, ','):
			i = skipSpace(b, i+1)
		case isKey || !isAt(b, i, closer):
			return invalid
		default:
			if isRecorded {
				x.record(b[start:i+1], first)
			}
			return i + 1
		}
	}
}

// record removes the tokens of a container from x.open, where they begin at first. It keeps them in
// the index if the container is large.
func (x *index) record(container []byte, first int) {
	tokens := x.open[first:]
	x.open = x.open[:first]
	if len(container) >= minIndexed && x.size+len(tokens)+containerCost <= maxIndexed {
		x.size += len(tokens) + containerCost
		x.tokens[&container[0]] = slices.Clone(tokens)
	}
}

// nextToken returns the token at offset i of a valid container, and the offset of the next token or
// of the closing bracket.
func nextToken(container []byte, i int) (_ token, next int) {
	end := skipValue(container, i)
	return token{int32(i), int32(end)}, skipSeparator(container, end)
}

// skipSeparator skips a comma or a colon in a valid container, if there is one, and the space around it.
func skipSeparator(b []byte, i int) int {
	i = skipSpace(b, i)
	if b[i] == ',' || b[i] == ':' {
		return skipSpace(b, i+1)
	}
	return i
}

func isAt(b []byte, i int, c byte) bool { return i < len(b) && b[i] == c }

func isSpace(c byte) bool { return c <= ' ' && (c == ' ' || c == '\t' || c == '\n' || c == '\r') }

func skipSpace(b []byte, i int) int {
	for i < len(b) && isSpace(b[i]) {
		i++
	}
	return i
}

func skipLiteral(b []byte, i int, literal string) int {
	if !bytes.HasPrefix(b[i:], []byte(literal)) {
		return invalid
	}
	return i + len(literal)
}

func skipNumber(b []byte, i int) int {
	if b[i] == '-' {
		i++
	}
	if isAt(b, i, '0') {
		i++
	} else if i = skipDigits(b, i); i == invalid {
		return invalid
	}
	if isAt(b, i, '.') {
		if i = skipDigits(b, i+1); i == invalid {
			return invalid
		}
	}
	if !isAt(b, i, 'e') && !isAt(b, i, 'E') {
		return i
	}
	if isAt(b, i+1, '+') || isAt(b, i+1, '-') {
		i++
	}
	return skipDigits(b, i+1)
}

// skipDigits skips one or more digits.
func skipDigits(b []byte, start int) int {
	i := start
	for i < len(b) && b[i]-'0' <= 9 {
		i++
	}
	if i == start {
		return invalid
	}
	return i
}

// ones and highs have the lowest and the highest bit of each byte set.
const ones, highs = 0x0101010101010101, 0x8080808080808080

func skipString(b []byte, i int) int {
	for i++; i < len(b); {
		if i+8 <= len(b) { // find the first quote, backslash or control character among eight bytes
			word := binary.LittleEndian.Uint64(b[i:])
			quotes, slashes := word^(ones*'"'), word^(ones*'\\')
			found := ((quotes-ones)&^quotes | (slashes-ones)&^slashes | (word-ones*' ')&^word) & highs
			if found == 0 {
				i += 8
				continue
			}
			i += bits.TrailingZeros64(found) / 8
		}
		switch c := b[i]; {
		case c == '"':
			return i + 1
		case c < ' ':
			return invalid
		case c != '\\':
			i++
		case i+1 < len(b) && unescaped[b[i+1]] != 0:
			i += 2
		case hexEscape(b[i:]) != invalid:
			i += hexEscapeSize
		default:
			return invalid
		}
	}
	return invalid
}
