// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

import (
	"bytes"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// A text is the decoded content of a JSON string. Decoding loses nothing: invalid UTF-8 stays as it
// is, and a lone surrogate is encoded like any other code point.

// hexEscapeSize is the length of an escape such as \u00e9.
const hexEscapeSize = 6

// unescaped maps the second byte of a short escape to its meaning.
var unescaped = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// hexEscape returns the code unit of the escape at the start of b, or invalid.
func hexEscape(b []byte) rune {
	if len(b) < hexEscapeSize || b[0] != '\\' || b[1] != 'u' {
		return invalid
	}
	var r rune
	for _, c := range b[2:hexEscapeSize] {
		switch lower := c | 0x20; {
		case c-'0' <= 9:
			r = r<<4 | rune(c-'0')
		case lower-'a' <= 5:
			r = r<<4 | rune(lower-'a'+10)
		default:
			return invalid
		}
	}
	return r
}

// unquote returns the text of a valid JSON string. The result may share memory with quoted.
func unquote(quoted []byte) []byte { return unquotePrefix(quoted, len(quoted)) }

// unquotePrefix is like unquote, but may stop after n bytes of text.
func unquotePrefix(quoted []byte, n int) []byte {
	rest := quoted[1 : len(quoted)-1]
	n = min(n, len(rest))
	if bytes.IndexByte(rest[:n], '\\') < 0 {
		return rest[:n]
	}
	text := make([]byte, 0, n+utf8.UTFMax)
	for len(rest) > 0 && len(text) < n {
		switch {
		case rest[0] != '\\':
			plain, _, _ := bytes.Cut(rest[:min(len(rest), n-len(text))], []byte{'\\'})
			text = append(text, plain...)
			rest = rest[len(plain):]
		case rest[1] != 'u':
			text = append(text, unescaped[rest[1]])
			rest = rest[2:]
		default:
			text, rest = appendHexEscape(text, rest)
		}
	}
	return text
}

// appendHexEscape decodes the escape or the surrogate pair at the start of b.
func appendHexEscape(text, b []byte) (_, rest []byte) {
	r, rest := hexEscape(b), b[hexEscapeSize:]
	if !utf16.IsSurrogate(r) {
		return utf8.AppendRune(text, r), rest
	}
	if pair := utf16.DecodeRune(r, hexEscape(rest)); pair != utf8.RuneError {
		return utf8.AppendRune(text, pair), rest[hexEscapeSize:]
	}
	return append(text, 0xed, 0x80|byte(r>>6)&0x3f, 0x80|byte(r)&0x3f), rest
}

// firstRune returns the first character of a text, and its size. An invalid byte becomes a lone
// surrogate, as in Python, so that different bytes are displayed differently.
func firstRune(text []byte) (r rune, size int) {
	r, size = utf8.DecodeRune(text)
	switch {
	case r != utf8.RuneError || size != 1:
		return r, size
	case len(text) >= 3 && text[0] == 0xed && text[1]&0xe0 == 0xa0 && !utf8.RuneStart(text[2]):
		return 0xd000 | rune(text[1]&0x3f)<<6 | rune(text[2]&0x3f), 3
	}
	return 0xdc00 | rune(text[0]), 1
}

// head returns the first n characters of a text.
func head(text []byte, n int) []byte {
	if len(text) <= n {
		return text
	}
	end := 0
	for ; n > 0 && end < len(text); n-- {
		_, size := firstRune(text[end:])
		end += size
	}
	return text[:end]
}

// tail returns the last n characters of a text.
func tail(text []byte, n int) []byte {
	start := len(text)
	for ; n > 0 && start > 0; n-- {
		start = runeStart(text, start-1)
	}
	return text[start:]
}

// runeStart returns the start of the character that contains offset i.
func runeStart(text []byte, i int) int {
	for start := i; start >= 0 && start < len(text) && i-start < utf8.UTFMax; start-- {
		if utf8.RuneStart(text[start]) {
			return start
		}
	}
	return i
}

// escape returns a text as the content of a JSON string. It escapes every character that a terminal
// could interpret, but not the joiners that emoji and some scripts need.
func escape(text []byte) string {
	return escapeIf(text, func(r rune) bool {
		isJoiner := r == '\u200c' || r == '\u200d'
		return !isJoiner && unicode.In(r, unicode.Cc, unicode.Cf, unicode.Cs, unicode.Zl, unicode.Zp)
	})
}

// escapeIf escapes what JSON requires, and the characters beyond printable ASCII for which isEscaped is true.
func escapeIf(text []byte, isEscaped func(rune) bool) string {
	const special, short = "\"\\\b\f\n\r\t", `"\bfnrt`
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, size := firstRune(text)
		text = text[size:]
		switch i := strings.IndexRune(special, r); {
		case i >= 0:
			out = append(out, '\\', short[i])
		case r >= ' ' && r <= '~', !isEscaped(r):
			out = utf8.AppendRune(out, r)
		case r > 0xffff:
			high, low := utf16.EncodeRune(r)
			out = fmt.Appendf(out, `\u%04x\u%04x`, high, low)
		default:
			out = fmt.Appendf(out, `\u%04x`, r)
		}
	}
	return string(out)
}

// maxLookalike is the size of the longest differences that are checked for looking the same.
const maxLookalike = 64 << 10

// escapePair escapes two different texts. If they would look the same, it escapes all characters
// beyond ASCII between their first and last difference.
func escapePair(a, b []byte) (_, _ string) {
	g := trimWords(a, b, gap{0, len(a), 0, len(b)})
	x, y := a[g.oldStart:g.oldEnd], b[g.newStart:g.newEnd]
	if len(x)+len(y) > maxLookalike || !bytes.Equal(appearance(x), appearance(y)) {
		return escape(a), escape(b)
	}
	always := func(rune) bool { return true }
	before, after := escape(a[:g.oldStart]), escape(a[g.oldEnd:])
	return before + escapeIf(x, always) + after, before + escapeIf(y, always) + after
}

// lookalikes holds the Cyrillic and Greek letters and the hyphens that look like the characters of originals.
const (
	lookalikes = "аеорсухіјѕАВЕКМНОРСТХІЈЅοΑΒΕΖΗΙΚΜΝΟΡΤΥΧ‐‑−"
	originals  = "aeopcyxijsABEKMHOPCTXIJSoABEZHIKMNOPTYX---"
)

// appearance returns a form of a text that is equal for texts that look the same.
func appearance(text []byte) []byte {
	return norm.NFD.Bytes(bytes.Map(func(r rune) rune {
		switch {
		case r < utf8.RuneSelf:
			return r
		case unicode.In(r, unicode.Join_Control, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point):
			return -1
		case unicode.Is(unicode.Zs, r):
			return ' '
		}
		if i := strings.IndexRune(lookalikes, r); i >= 0 {
			return rune(originals[utf8.RuneCountInString(lookalikes[:i])])
		}
		return r
	}, text))
}
