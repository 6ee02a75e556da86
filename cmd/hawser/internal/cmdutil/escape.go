// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// Escape makes untrusted text safe for a terminal: control and format characters, invalid UTF-8 and
// line breaks become escapes as in Go strings. It changes nothing else, not even a backslash, so
// a [hawser.Suggestion] in the text keeps its quoting.
func Escape(s string) string { return escapeExcept(s, "") }

// escapeCell is like [Escape] for a table cell. It quotes text that ends in a space, which the
// column padding would hide.
func escapeCell(s string) string {
	if last, _ := utf8.DecodeLastRuneInString(s); unicode.Is(unicode.Zs, last) {
		return `"` + Escape(s) + `"`
	}
	return Escape(s)
}

// escapeExcept is like [Escape], but leaves the characters in kept unchanged.
func escapeExcept(s, kept string) string {
	var shown strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if isUnsafeRune(r) && !strings.ContainsRune(kept, r) || r == utf8.RuneError && size == 1 {
			quoted := strconv.Quote(s[:size])
			shown.WriteString(quoted[1 : len(quoted)-1])
		} else {
			shown.WriteString(s[:size])
		}
		s = s[size:]
	}
	return shown.String()
}

// EscapeText is like [Escape] for running text. It keeps line feeds, tabs, and the joiners in emoji
// and scripts. A carriage return before a line feed is dropped.
func EscapeText(s string) string {
	return escapeExcept(strings.ReplaceAll(s, "\r\n", "\n"), "\n\t\u200c\u200d")
}

// EscapeLines escapes each line of a message and keeps the line breaks. It also truncates very long
// words, which occur when a user passes a file's content as a name.
func EscapeLines(s string) string {
	lines := strings.Split(s, "\n")
	for i, line := range lines {
		lines[i] = Escape(shortenWords(line))
	}
	return strings.Join(lines, "\n")
}

// shortenWords truncates words of more than 1000 bytes. It does not truncate a word that contains a
// single quote, because removing the quote from a suggested command would expose the following text
// to the shell.
func shortenWords(line string) string {
	const maxBytes, kept = 1000, 100
	if len(line) <= maxBytes {
		return line
	}
	words := strings.Split(line, " ")
	for i, word := range words {
		if len(word) <= maxBytes || strings.Contains(word, "'") {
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

// isUnsafeRune reports whether a terminal could interpret r as more than a glyph. The zero-width
// joiner and non-joiner are allowed, because names and emoji use them.
func isUnsafeRune(r rune) bool {
	if r == '\u200c' || r == '\u200d' {
		return false
	}
	return unicode.Is(unicode.Cc, r) || unicode.Is(unicode.Cf, r) || unicode.Is(unicode.Zl, r) || unicode.Is(unicode.Zp, r)
}

// safeTerminal is a writer that escapes control characters, except newlines and tabs. It wraps
// stdout if that is a terminal, because states, messages and results are untrusted.
type safeTerminal struct {
	out io.Writer

	mu sync.Mutex
	// pending holds the last bytes of the previous write, if they were an incomplete UTF-8
	// character or a CR that may be part of a CRLF.
	pending string
}

// NewSafeTerminal returns a writer that escapes its input and writes it to out.
func NewSafeTerminal(out io.Writer) *safeTerminal { return &safeTerminal{out: out} }

// Write implements io.Writer.
func (t *safeTerminal) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := t.pending + string(b)
	end := len(strings.TrimSuffix(text, "\r"))
	for i := max(len(text)-utf8.UTFMax+1, 0); i < end; i++ {
		if !utf8.FullRuneInString(text[i:]) {
			end = i
		}
	}
	t.pending = text[end:]
	if _, err := io.WriteString(t.out, escapeExcept(strings.ReplaceAll(text[:end], "\r\n", "\n"), "\n\t")); err != nil {
		return 0, err //nolint:wrapcheck // an io.Writer must return the underlying writer's error unchanged
	}
	return len(b), nil
}

// Flush writes any pending bytes.
func (t *safeTerminal) Flush() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pending != "" {
		Notef(t.out, "%s", escapeExcept(t.pending, ""))
	}
}

// RawStdout returns stdout without escaping, for a child command that the user chose and that may
// use the terminal freely.
func (env *Env) RawStdout() io.Writer {
	if t, ok := env.Stdout.(*safeTerminal); ok {
		return t.out
	}
	return env.Stdout
}
