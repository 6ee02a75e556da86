// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// Claim: an invalid duration is a usage error that names the flag and gives examples, before any
// call to a cluster.
func TestRetention_BadAge(t *testing.T) {
	const form = "is not a duration of at most 292 years, such as 2w, 30d, 1d12h or 90m\n"
	for text, want := range map[string]string{
		"-1d": "--keep-within -1d: is negative\n", "-720h": "--keep-within -720h: is negative\n",
		"1x": form, "30": form, "d": form, "w": form, "": form, " 1d": form, "1d ": form, "1d2w": form, "1h1d": form, "1.5d": form,
		"+1d": form, "1d-1h": form, "1d+1h": form, "1d30": form, "1dd": form, "1_0d": form, "0x1d": form, "١d": form,
		"106752d": form, "15251w": form, "9223372036854775807d": form, "99999999999999999999999w": form,
		"106751d24h": form, "15250w2d": form, "99999999999999h": form, "1d\x1b[31m": form,
	} {
		got := command(t, nil, "retention", "set", "--keep-within", text)
		if got.code != cmdutil.ExitUsage || !strings.Contains(got.stderr, want) || !strings.Contains(got.stderr, "hawser help retention set") {
			t.Errorf("%q: code %d, stderr %q; want %q", text, got.code, got.stderr, want)
		}
		if want == form && !strings.Contains(got.stderr, fmt.Sprintf("--keep-within %q", text)) {
			t.Errorf("%q: stderr %q does not name it", text, got.stderr)
		}
	}
}
