// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
)

// Claim: a terminal receives text, newlines and tabs, but no control sequences, however the writes
// are split.
func TestTerminal_EscapesWhatItWouldObey(t *testing.T) {
	const (
		sent = "J\u00f6rg \U0001f600\t\\n\r\n\x1b[2J\x07\u009b\u202eover\rwrite\x9b\n\xe2\x82"
		want = "J\u00f6rg \U0001f600\t\\n\n" + `\x1b[2J\a\u009b\u202eover\rwrite\x9b` + "\n" + `\xe2\x82`
	)
	for cut := range len(sent) {
		var shown strings.Builder
		safe := &safeTerminal{out: &shown}
		say(safe, "%s", sent[:cut])
		say(safe, "%s", sent[cut:])
		if safe.flush(); shown.String() != want {
			t.Errorf("cut at %d: %q", cut, shown.String())
		}
	}
}
