// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package config_test

import (
	"testing"

	"github.com/hawserdb/hawser/internal/config"
)

// Claim: all supported encodings give the same text, and unmarked bytes are unchanged.
func TestPlain(t *testing.T) {
	for saved, want := range map[string]string{
		"": "", "Köln": "Köln", "\ufeffKöln": "Köln", "\ufeff": "", "K\xf6ln": "K\xf6ln",
		"\xff\xfeK\x00\xf6\x00": "Kö", "\xfe\xff\x00K\x00\xf6": "Kö", "\xff\xfe=\xd8\x00\xde": "😀", "\xff\xfeK\x00\xf6": "K",
	} {
		if got := string(config.PlainText([]byte(saved))); got != want {
			t.Errorf("%q is read as %q, want %q", saved, got, want)
		}
	}
}
