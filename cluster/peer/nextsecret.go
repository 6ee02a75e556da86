// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser/internal/config"
)

// parseSecrets parses the contents of a secret file. During a rotation the file has two lines: the
// current secret and the next one.
func parseSecrets(text []byte) (Secret, error) {
	lines := bytes.FieldsFunc(config.FromUTF16(text), func(r rune) bool { return r == '\r' || r == '\n' })
	if len(lines) != 2 || len(tidy(lines[0])) == 0 || len(tidy(lines[1])) == 0 {
		return parseSecret(text)
	}
	value, err := parseLine(tidy(lines[0]))
	if err != nil {
		return Secret{}, fmt.Errorf("line 1 %w", err)
	}
	next, err := parseLine(tidy(lines[1]))
	if err != nil {
		return Secret{}, fmt.Errorf("line 2 %w", err)
	}
	if bytes.Equal(value, next) {
		return Secret{}, errors.New("holds more than one line of text, and both are the same secret")
	}
	return Secret{Value: value, Next: next}, nil
}

// Other returns the secret that some nodes may use instead of Value, or nil if there is none.
func (s Secret) Other() []byte {
	if s.Next != nil {
		return s.Next
	}
	return s.Raw
}

// Equal reports whether s and t contain the same secrets.
func (s Secret) Equal(t Secret) bool {
	return bytes.Equal(s.Value, t.Value) && bytes.Equal(s.Other(), t.Other())
}

// Meets reports whether s and t share a secret, so that their nodes can authenticate each other.
func (s Secret) Meets(t Secret) bool {
	for _, own := range [][]byte{s.Value, s.Other()} {
		if own != nil && (bytes.Equal(own, t.Value) || bytes.Equal(own, t.Other())) {
			return true
		}
	}
	return false
}
