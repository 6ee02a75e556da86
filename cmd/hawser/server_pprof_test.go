// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

func TestProfiler_PortIsChecked(t *testing.T) {
	for _, check := range [][]string{nil, {"--check"}} {
		got := command(t, nil, append([]string{"server", "--data-dir", t.TempDir(), "--name", "n1", "--bootstrap-expect", "1", "--pprof", "70000"}, check...)...)
		if got.code != cmdutil.ExitUsage || !strings.Contains(got.stderr, "--pprof 70000: is not a port") {
			t.Errorf("%v: code %d, %s", check, got.code, got.stderr)
		}
	}
}
