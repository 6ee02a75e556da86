// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testutil

import (
	"os"
	"testing"
)

// Medium marks a test that needs more than two seconds, or builds a program. CI runs it, and
// "make full" runs it under the race detector.
func Medium(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("left to make long")
	}
}

// Long marks a test that needs more than eight seconds. "make full" runs it, and CI does
// not. Call Long directly in the test function, where scripts/test-go.sh finds it.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() || os.Getenv("LONG_TESTS") == "off" { //nolint:forbidigo // an environment variable is needed, because go test has only one flag like -short
		t.Skip("left to make long")
	}
}

// Trial marks a drill or measurement that has its own target in tests/trials/Makefile.
// Only that target runs it, because scripts/test-go.sh searches for calls of [Long].
func Trial(t testing.TB) {
	t.Helper()
	Long(t)
}

// SkipUnderRace marks a test that measures allocations, which the race detector changes, or that
// computes for seconds and starts no goroutine.
func SkipUnderRace(t testing.TB) {
	t.Helper()
	if Race {
		t.Skip("runs only without the race detector")
	}
}
