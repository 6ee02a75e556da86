// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import "testing"

// Claim: an archive of twice the expected size has equal parts, an unexpected archive can reach
// terabytes, and no part exceeds the protocol's limit.
func TestPartSize(t *testing.T) {
	for _, c := range []struct{ expected, first, minTotal int64 }{
		{0, 32 << 20, 4 << 40},
		{100 << 30, 32 << 20, 4 << 40},
		{1 << 40, 263 << 20, 9 << 40},
		{20 << 40, maxPartSize, maxParts * maxPartSize},
	} {
		first := firstPartSize(c.expected)
		var total, equal int64
		for uploaded := range maxParts {
			size := partSize(first, uploaded)
			if size < first || size > maxPartSize {
				t.Fatalf("expected size %d: part %d has %d bytes", c.expected, uploaded+1, size)
			}
			if total += size; size == first {
				equal += size
			}
		}
		if first != c.first || total < c.minTotal || equal < 2*c.expected {
			t.Errorf("expected size %d: first part %d, %d bytes in equal parts, %d in all parts", c.expected, first, equal, total)
		}
	}
}
