// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package memo

import (
	"bytes"
	"encoding/json"
	"strings"
)

// maxNesting is the max depth of a part. It keeps the whole value far below the limit of encoding/json.
const maxNesting = 1000

// scanner finds the boundaries of JSON values. It validates only the punctuation that it takes.
type scanner struct {
	data []byte
	at   int
}

func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\r' || c == '\t' }

// followsValue reports whether c may be the first byte after a value.
func followsValue(c byte) bool { return c == ',' || c == ']' || c == '}' || isSpace(c) }

// peek skips white space, and returns the next byte, or 0 at the end.
func (s *scanner) peek() byte {
	for ; s.at < len(s.data); s.at++ {
		if c := s.data[s.at]; !isSpace(c) {
			return c
		}
	}
	return 0
}

// take skips c if it is the next byte, and reports whether it was.
func (s *scanner) take(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.at++
	return true
}

// takeValue skips the next value if it has the given text, and reports whether it had.
func (s *scanner) takeValue(text string) bool {
	s.peek()
	end := s.at + len(text)
	if end > len(s.data) || string(s.data[s.at:end]) != text {
		return false
	}
	if end < len(s.data) && !followsValue(s.data[end]) {
		return false
	}
	s.at = end
	return true
}

// takeName skips the name of a member and its colon.
func (s *scanner) takeName() (name string, ok bool) {
	if s.peek() != '"' {
		return "", false
	}
	quoted := s.data[s.at:s.endOfString(s.at)]
	s.at += len(quoted)
	if !s.take(':') {
		return "", false
	}
	if name := string(quoted[1 : len(quoted)-1]); isPlain(name) {
		return name, true
	}
	var decoded string
	err := json.Unmarshal(quoted, &decoded)
	return decoded, err == nil
}

// isPlain reports whether name certainly needs no escapes in JSON.
func isPlain(name string) bool {
	return !strings.ContainsFunc(name, func(r rune) bool {
		return r < ' ' || r > '~' || r == '"' || r == '\\' || r == '<' || r == '>' || r == '&'
	})
}

// nextValue returns the text of the next value without skipping it, and the number of its items or members.
// The text is empty if the value is nested too deeply.
func (s *scanner) nextValue() (text []byte, items int) {
	s.peek()
	depth := 0
	for i := s.at; i < len(s.data); i++ {
		switch c := s.data[i]; {
		case c == '"':
			i = s.endOfString(i) - 1
		case depth == 0 && followsValue(c):
			return s.data[s.at:i], items + 1
		case c == '[' || c == '{':
			depth++
			if depth > maxNesting {
				return nil, 0
			}
		case c == ']' || c == '}':
			depth--
		case c == ',' && depth == 1:
			items++
		}
	}
	return s.data[s.at:], items + 1
}

// endOfString returns the offset after the string that begins at start, or the end of the data.
func (s *scanner) endOfString(start int) int {
	for at := start + 1; ; at++ {
		distance := bytes.IndexByte(s.data[at:], '"')
		if distance < 0 {
			return len(s.data)
		}
		at += distance
		backslashes := 0
		for s.data[at-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return at + 1
		}
	}
}
