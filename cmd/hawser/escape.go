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

// escape makes untrusted text safe for a terminal: control and format characters, invalid UTF-8 and
// line breaks become escapes as in Go strings. It changes nothing else, not even a backslash, so
// a [hawser.Suggestion] in the text keeps its quoting.
func escape(s string) string { return visible(s, "") }

// escapeCell is like [Escape] for a table cell. It quotes text that ends in a space, which the
// column padding would hide.
func escapeCell(s string) string {
	if last, _ := utf8.DecodeLastRuneInString(s); unicode.Is(unicode.Zs, last) {
		return `"` + escape(s) + `"`
	}
	return escape(s)
}

// visible is like [Escape], but leaves the characters in kept unchanged.
func visible(s, kept string) string {
	var shown strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if dangerous(r) && !strings.ContainsRune(kept, r) || r == utf8.RuneError && size == 1 {
			quoted := strconv.Quote(s[:size])
			shown.WriteString(quoted[1 : len(quoted)-1])
		} else {
			shown.WriteString(s[:size])
		}
		s = s[size:]
	}
	return shown.String()
}

// escapeLines escapes each line of a message and keeps the line breaks. It shortens a word
// that would fill the screen, such as a file's content given as a name.
func escapeLines(s string) string {
	lines := strings.Split(s, "\n")
	for i, line := range lines {
		lines[i] = escape(shortenWords(line))
	}
	return strings.Join(lines, "\n")
}

// shortenWords truncates words of more than 1000 bytes. It keeps a word with a single quote,
// because removing the quote from a suggested command would expose the following text to the shell.
func shortenWords(line string) string {
	const most, kept = 1000, 100
	if len(line) <= most {
		return line
	}
	words := strings.Split(line, " ")
	for i, word := range words {
		if len(word) <= most || strings.Contains(word, "'") {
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

// dangerous reports whether a terminal could interpret r as more than a glyph. The zero-width
// joiner and non-joiner are allowed, because names and emoji use them.
func dangerous(r rune) bool {
	if r == '\u200c' || r == '\u200d' {
		return false
	}
	return unicode.Is(unicode.Cc, r) || unicode.Is(unicode.Cf, r) || unicode.Is(unicode.Zl, r) || unicode.Is(unicode.Zp, r)
}
