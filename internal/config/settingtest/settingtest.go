// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package settingtest loads the table of tokens and addresses that the Go, Python and TypeScript tests share.
package settingtest

import (
	_ "embed"
	"encoding/binary"
	"encoding/json"
	"testing"
	"unicode/utf16"
)

//go:embed cases.json
var table []byte

// Case is one test case: an input text, and either the value that it should yield or a mark that
// the text is invalid.
type Case[T any] struct {
	Name, Text string
	Want       T
	Error      bool
	Cause      string // a part of the error's message
}

// Cases holds the shared test cases for parsing settings. No parse error may contain the word
// SECRET, which marks the secret parts of the inputs.
type Cases struct {
	Tokens    []Case[string]
	Addresses []Case[[]string]
}

// Load returns the shared test cases.
func Load(t testing.TB) Cases {
	t.Helper()
	var cases Cases
	if err := json.Unmarshal(table, &cases); err != nil || len(cases.Tokens) == 0 || len(cases.Addresses) == 0 {
		t.Fatalf("cases.json is invalid or incomplete: %v", err)
	}
	return cases
}

// Encodings returns text in UTF-8 without and with a byte order mark, and in both byte orders of UTF-16.
func Encodings(text string) [][]byte {
	var little, big []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		little, big = binary.LittleEndian.AppendUint16(little, unit), binary.BigEndian.AppendUint16(big, unit)
	}
	return [][]byte{[]byte(text), []byte("\ufeff" + text), little, big}
}
