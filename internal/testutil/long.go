// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testutil

import (
	"os"
	"testing"
)

// Medium marks a test that needs more than two seconds, or builds a program. CI always runs it.
func Medium(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("left to make long")
	}
}

// Long marks a test that needs more than eight seconds. CI runs a share of these tests, one at a
// time. Call Test in the test function itself, where .ci/long finds it.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() || os.Getenv("LONG_TESTS") == "off" { //nolint:forbidigo // go test has no second flag like -short
		t.Skip("left to make long")
	}
}

// Trial marks a rehearsal or a measurement that has its own target in trials.mk. Only that target
// runs it: .ci/long looks for Test.
func Trial(t testing.TB) {
	t.Helper()
	Long(t)
}
