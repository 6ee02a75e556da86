// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"errors"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
)

// Claim: reasonOf quickly turns any error text into a reason that a node accepts.
func TestReasonOf(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                         "for no reason given",
		"no room":                  "no room",
		"a\nb\x7fc\u0085d":         "a b c d",
		"\xff":                     "\uFFFD",
		strings.Repeat("ä", 1<<20): strings.Repeat("ä", hawser.MaxReason/2),
	} {
		got := reasonOf(errors.New(text))
		if got != want || len(got) > hawser.MaxReason || !utf8.ValidString(got) || strings.ContainsFunc(got, unicode.IsControl) {
			t.Errorf("%.20q becomes %.40q, want %.40q", text, got, want)
		}
	}
}
