// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package clustercmd

import "testing"

// Claim: two notes that differ only in their numbers are equal, but notes about different nodes are
// not.
func TestWithoutNumbers(t *testing.T) {
	const told = "n1-12345678: its disk is slow: the log takes up to 307ms for an entry"
	if withoutNumbers(told) != withoutNumbers("n1-12345678: its disk is slow: the log takes up to 1.2s for an entry") {
		t.Error("another number makes another note")
	}
	if withoutNumbers(told) == withoutNumbers("n2-12345678: its disk is slow: the log takes up to 307ms for an entry") {
		t.Error("two nodes have one note")
	}
}
