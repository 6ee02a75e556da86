// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package faultnet

import (
	"slices"
	"testing"
)

// Claim: Sweep selects only faultnet namespaces whose process is dead.
func TestOrphaned(t *testing.T) {
	names := []string{"hj7n0", "hj7n12", "hj8n0", "hj7", "hj7n", "xhj7n0", "hj7n0x", "blue"}
	if got := orphaned(names, func(pid int) bool { return pid == 7 }); !slices.Equal(got, []string{"hj7n0", "hj7n12"}) {
		t.Errorf("%q", got)
	}
}
