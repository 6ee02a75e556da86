// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package long marks the tests that "make test" leaves out: those that need more than two
// seconds, or build a program. "make long" runs all of them, and CI runs a share.
package long

import (
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"testing"
)

// share names the environment variable that selects long tests. With 2/5 the tests are divided
// into five shares by their names, and the second share runs.
const share = "LONG_SHARE"

// Test skips a long test under -short, and when another share is selected.
func Test(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("a long test")
	}
	selected := os.Getenv(share) //nolint:forbidigo // tests have no other common setting
	runs, err := isIn(t.Name(), selected)
	if err != nil {
		t.Fatal(err)
	}
	if !runs {
		t.Skip("a long test outside share " + selected)
	}
}

// isIn reports whether a test belongs to a share. A subtest goes with its test.
func isIn(name, selected string) (bool, error) {
	if selected == "" {
		return true, nil
	}
	var number, shares uint32
	if _, err := fmt.Sscanf(selected, "%d/%d", &number, &shares); err != nil || number < 1 || number > shares {
		return false, fmt.Errorf("%s is %q: write 2/5 for the second of five shares", share, selected)
	}
	name, _, _ = strings.Cut(name, "/")
	return crc32.ChecksumIEEE([]byte(name))%shares == number-1, nil
}
