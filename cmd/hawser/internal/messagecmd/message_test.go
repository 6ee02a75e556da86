// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package messagecmd

import (
	"strings"
	"testing"
)

func TestPreview_MarksWhatItOmits(t *testing.T) {
	for payload, want := range map[string]string{
		"Refund?\n":                       "Refund?",
		"Refund?\nOnly below 50 EUR.":     "Refund?...",
		strings.Repeat("😀", maxPreview):   strings.Repeat("😀", maxPreview),
		strings.Repeat("😀", maxPreview+1): strings.Repeat("😀", maxPreview) + "...",
		"\xff":                            "",
	} {
		if got := preview([]byte(payload)); got != want {
			t.Errorf("preview(%q) is %q, want %q", payload, got, want)
		}
	}
}
