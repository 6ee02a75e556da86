// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// escape makes text from elsewhere safe for a terminal: control and
// formatting characters, invalid UTF-8 and line breaks become escapes as in
// Go strings. A backslash stays as it is unless something else was escaped,
// so that what is printed cannot be mistaken for it.
func escape(s string) string {
	if strings.IndexFunc(s, dangerous) < 0 && utf8.ValidString(s) {
		return s
	}
	quoted := strconv.QuoteToGraphic(s)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], "\\\"", "\"")
}

// escapeCell is [escape] for a cell of a table. It quotes a text that ends in a space, which a column would hide.
func escapeCell(s string) string {
	if last, _ := utf8.DecodeLastRuneInString(s); unicode.Is(unicode.Zs, last) {
		return `"` + escape(s) + `"`
	}
	return escape(s)
}

// visible is [escape] that leaves every backslash and the characters of kept as they are.
func visible(s, kept string) string {
	var shown strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if dangerous(r) && !strings.ContainsRune(kept, r) || r == utf8.RuneError && size == 1 {
			shown.WriteString(escape(s[:size]))
		} else {
			shown.WriteString(s[:size])
		}
		s = s[size:]
	}
	return shown.String()
}

// escapeLines escapes each line of a message and keeps the line breaks. It keeps backslashes too, on
// which the quotes of a suggested command depend. Of a word that
// would fill the screen, such as a file's content given as a name, the beginning is left.
func escapeLines(s string) string {
	lines := strings.Split(s, "\n")
	for i, line := range lines {
		lines[i] = visible(shortenWords(line), "")
	}
	return strings.Join(lines, "\n")
}

// shortenWords cuts words of more than 1000 bytes.
func shortenWords(line string) string {
	const most, kept = 1000, 100
	if len(line) <= most {
		return line
	}
	words := strings.Split(line, " ")
	for i, word := range words {
		if len(word) <= most {
			continue
		}
		end := kept
		for end > 0 && !utf8.RuneStart(word[end]) {
			end--
		}
		words[i] = fmt.Sprintf("%s... (%d bytes)", word[:end], len(word))
	}
	return strings.Join(words, " ")
}

// dangerous reports whether a terminal could take r for more than a glyph. The zero-width
// joiner and non-joiner belong to names and emoji.
func dangerous(r rune) bool {
	if r == '\u200c' || r == '\u200d' {
		return false
	}
	return unicode.Is(unicode.Cc, r) || unicode.Is(unicode.Cf, r) || unicode.Is(unicode.Zl, r) || unicode.Is(unicode.Zp, r)
}
