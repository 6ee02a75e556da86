// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io"
	"strings"
	"sync"
	"unicode/utf8"
)

// safeTerminal shows control characters as escapes, except line ends and tabs. It stands between every command
// and a stdout that is a terminal, because states, messages and results come from strangers.
type safeTerminal struct {
	out io.Writer

	mu sync.Mutex
	// held is the end of the last write: a part of a character, or a CR that a LF may follow.
	held string
}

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
		return 0, err //nolint:wrapcheck // a writer
	}
	return len(b), nil
}

// flush writes what is held.
func (t *safeTerminal) flush() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held != "" {
		say(t.out, "%s", visible(t.held, ""))
	}
}

// childOut returns stdout for a command that the person has named, which may use the terminal as it likes.
func (p *program) childOut() io.Writer {
	if t, ok := p.stdout.(*safeTerminal); ok {
		return t.out
	}
	return p.stdout
}
