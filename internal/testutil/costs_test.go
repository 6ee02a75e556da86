// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testutil

import (
	"maps"
	"slices"
	"testing"
)

// Claim: a count may differ by 5%, so small counts must match exactly. Higher, lower, new and
// missing counts are reported.
func TestChanged(t *testing.T) {
	limits := map[string]int{"allocations": 100, "bytes": 1000, "fsyncs": 1, "keys": 5, "messages": 2}
	now := map[string]int{"allocations": 105, "bytes": 1051, "keys": 4, "messages": 2, "reads": 3}
	want := []string{"bytes: 1051, was 1000 (+51)", "fsyncs: no longer counted", "keys: 4, was 5 (-1)", "reads: 3, and no limit"}
	if got := ChangedCosts(limits, now); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// Claim: parse returns the counts that format wrote.
func TestFormat(t *testing.T) {
	counts := map[string]int{"save of 1 KiB, allocations": 12, "restore, bytes": 0}
	if got, err := parse(format(counts)); err != nil || !maps.Equal(got, counts) {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := parse([]byte("keys: many\n")); err == nil {
		t.Error("a count that is no number was read")
	}
}
