// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package build builds programs for the tests of the examples.
package build

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

// Program builds a package and returns the path of the program. It skips the test under go test
// -short.
func Program(t testing.TB, pkg string) string {
	t.Helper()
	testutil.Medium(t)
	program := filepath.Join(t.TempDir(), "program")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", program, pkg).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}
