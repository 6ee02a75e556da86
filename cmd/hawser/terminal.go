// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io"
	"strings"
	"sync"
	"unicode/utf8"
)

// safeTerminal is a writer that escapes control characters, except newlines and tabs. It wraps
// stdout if that is a terminal, because states, messages and results are untrusted.
type safeTerminal struct {
	out io.Writer

	mu sync.Mutex
	// held is the unwritten end of the last write: an incomplete character, or a CR that an LF may
	// follow.
	held string
}

// newSafeTerminal returns a writer that escapes its input and writes it to out.
func newSafeTerminal(out io.Writer) *safeTerminal { return &safeTerminal{out: out} }

// Write implements io.Writer.
func (t *safeTerminal) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := t.held + string(b)
	end := len(strings.TrimSuffix(text, "\r"))
	for i := max(len(text)-utf8.UTFMax+1, 0); i < end; i++ {
		if !utf8.FullRuneInString(text[i:]) {
			end = i
		}
	}
	t.held = text[end:]
	if _, err := io.WriteString(t.out, visible(strings.ReplaceAll(text[:end], "\r\n", "\n"), "\n\t")); err != nil {
		return 0, err //nolint:wrapcheck // a writer passes errors through
	}
	return len(b), nil
}

// flush writes any pending bytes.
func (t *safeTerminal) flush() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held != "" {
		say(t.out, "%s", visible(t.held, ""))
	}
}

// childOut returns stdout without escaping, for a child command that the user chose and that may
// use the terminal freely.
func (p *program) childOut() io.Writer {
	if t, ok := p.stdout.(*safeTerminal); ok {
		return t.out
	}
	return p.stdout
}
