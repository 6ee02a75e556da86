// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"bytes"
	"strings"
	"testing"
)

func quietEnv() *Env { return &Env{Stdout: &bytes.Buffer{}, Stderr: &bytes.Buffer{}} }

// Claim: a progress bar is drawn only on a terminal, and Clear removes it.
func TestProgress(t *testing.T) {
	env := quietEnv()
	bar := env.NewProgressBar("saving")
	bar.Show(1, 2, "x")
	bar.Clear()
	if out := env.Stderr.(*bytes.Buffer).String(); out != "" {
		t.Errorf("%q where no terminal is", out)
	}
	var out bytes.Buffer
	bar = &ProgressBar{out: &out, label: "saving"}
	bar.Show(1, 2, "x")
	bar.Show(2, 2, "too soon")
	bar.Clear()
	if got := out.String(); !strings.Contains(got, "###.....") && !strings.Contains(got, " 50 % x") || strings.Contains(got, "soon") || !strings.HasSuffix(got, "\r\x1b[K") {
		t.Errorf("%q", got)
	}
	for n, text := range map[int64]string{0: "0 B", 1023: "1023 B", 1536: "1.5 KiB", 5 << 30: "5.0 GiB"} {
		if got := FormatBytes(n); got != text {
			t.Errorf("%d: %q", n, got)
		}
	}
}
