// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"bytes"
	"io"
	"slices"
	"sync"
)

// maxTail limits the bytes of a process's output that are kept.
const maxTail = 8 << 10

// tail keeps the end of the data written to it. It also keeps the last line that states why a
// program exited, because a long stack dump may follow that line.
type tail struct {
	mu   sync.Mutex
	kept []byte
	line []byte // the current line, truncated to maxLine bytes
	why  string
}

const maxLine = 512

// Write implements io.Writer.
func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for part := range bytes.Lines(b) {
		t.line = append(t.line, part[:min(len(part), maxLine-len(t.line))]...)
		if part[len(part)-1] == '\n' {
			if isFatalLine(t.line) {
				t.why = string(bytes.TrimSpace(t.line))
			}
			t.line = t.line[:0]
		}
	}
	t.kept = append(t.kept, b...)
	if over := len(t.kept) - maxTail; over > 0 {
		t.kept = slices.Delete(t.kept, 0, over)
	}
	return len(b), nil
}

// isFatalLine reports whether line is the message that a Go program prints before its stack dump.
func isFatalLine(line []byte) bool {
	return bytes.HasPrefix(line, []byte("panic: ")) || bytes.HasPrefix(line, []byte("fatal error: ")) || bytes.HasPrefix(line, []byte("SIG"))
}

// String returns the last fatal line, if any, followed by the kept output.
func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.why == "" {
		return string(t.kept)
	}
	return t.why + "\n" + string(t.kept)
}

// lockedWriter serializes writes, because a process's stdout and stderr are copied concurrently.
type lockedWriter struct {
	mu sync.Mutex
	to io.Writer
}

// Write implements io.Writer.
func (s *lockedWriter) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.to.Write(b)
}
