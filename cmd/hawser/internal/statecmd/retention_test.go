// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"math"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// Claim: --keep-within accepts weeks, days and Go's units together, and a policy is printed in the
// same syntax.
func TestRetention_Age(t *testing.T) {
	for _, c := range []struct {
		text  string
		want  time.Duration
		shown string
	}{
		{"30d", 30 * cmdutil.Day, "30d"},
		{"2w", 14 * cmdutil.Day, "2w"},
		{"14d", 14 * cmdutil.Day, "2w"},
		{"1w2d", 9 * cmdutil.Day, "9d"},
		{"1d12h", 36 * time.Hour, "1d12h"},
		{"1w1d1h1m1s", 8*cmdutil.Day + time.Hour + time.Minute + time.Second, "8d1h1m1s"},
		{"720h", 30 * cmdutil.Day, "30d"},
		{"90m", 90 * time.Minute, "1h30m"},
		{"1d10m", cmdutil.Day + 10*time.Minute, "1d10m"},
		{"10h20s", 10*time.Hour + 20*time.Second, "10h0m20s"},
		{"30s", 30 * time.Second, "30s"},
		{"1.5h", 90 * time.Minute, "1h30m"},
		{"250ms", 250 * time.Millisecond, "250ms"},
		{"0d", 0, "0s"},
		{"0", 0, "0s"},
		{"106751d", 106751 * cmdutil.Day, "106751d"},
		{"9223372036854775807ns", math.MaxInt64, "106751d23h47m16.854775807s"},
	} {
		got, err := cmdutil.ParseAge("keep-within", c.text)
		if err != nil || got != c.want || cmdutil.FormatAge(got) != c.shown {
			t.Errorf("%q: %v, shown as %q, %v; want %v, %q", c.text, got, cmdutil.FormatAge(got), err, c.want, c.shown)
		}
		if again, err := cmdutil.ParseAge("keep-within", cmdutil.FormatAge(got)); err != nil || again != got {
			t.Errorf("%q: shown as %q, which reads as %v, %v", c.text, cmdutil.FormatAge(got), again, err)
		}
	}
	if got := rulesText(hawser.Retention{KeepLast: 3, KeepWithin: 36 * time.Hour}); got != "last 3, within 1d12h" {
		t.Errorf("shown as %q", got)
	}
}
