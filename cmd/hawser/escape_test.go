// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// Claim: a reason in another encoding is rejected instead of being stored corrupted.
func TestReason_IsUTF8(t *testing.T) {
	var out strings.Builder
	args := []string{"hawser", "agent", "quarantine", "a", "--reason", "J\xf6rg", "--endpoints", "127.0.0.1:0", "--timeout", "1ms"}
	if code := run(t.Context(), args, strings.NewReader(""), &out, &out, func(string) string { return "" }); code != cmdutil.ExitUsage || !strings.Contains(out.String(), "not UTF-8") {
		t.Errorf("code %d: %s", code, &out)
	}
}
