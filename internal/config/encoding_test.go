// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package config_test

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/config"
)

// Claim: all marked encodings give the same text, and unmarked bytes are unchanged.
func TestDecode_FollowsTheMark(t *testing.T) {
	for saved, want := range map[string]string{
		"": "", "Köln": "Köln", "\ufeffKöln": "Köln", "\ufeff": "", "K\xf6ln": "K\xf6ln",
		"\xff\xfeK\x00\xf6\x00": "Kö", "\xfe\xff\x00K\x00\xf6": "Kö", "\xff\xfe=\xd8\x00\xde": "😀",
	} {
		if got, err := config.Decode([]byte(saved)); err != nil || string(got) != want {
			t.Errorf("%q: got %q and error %v, want %q", saved, got, err, want)
		}
	}
}

// Claim: UTF-16 without a mark, and UTF-32, are rejected with their likely cause.
func TestDecode_GuessesNothing(t *testing.T) {
	for _, saved := range []string{"K\x00o\x00", "\x00K\x00o", "\xff\xfe\x00\x00K\x00\x00\x00"} {
		if got, err := config.Decode([]byte(saved)); err == nil || !strings.Contains(err.Error(), "byte order mark") {
			t.Errorf("%q: got %q and error %v, want an error about the mark", saved, got, err)
		}
	}
}
