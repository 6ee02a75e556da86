// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"testing"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Claim: it is no violation if a paused process receives a claim that has already expired, unless
// the process relies on that claim. The simulator produced this history with seed 127024702.
func TestOwners_GrantThatArrivesLate(t *testing.T) {
	current := history.Op{Kind: history.Own, Client: 2, Epoch: 13, Call: time.Second, Sure: 3 * time.Second, Return: 3 * time.Second}
	for certain, broken := range map[time.Duration]bool{0: false, 2 * time.Second: true} {
		woken := history.Op{Kind: history.Own, Client: 1, Epoch: 9, Call: 2 * time.Second, Sure: certain, Return: 2*time.Second + 1, Paused: true}
		var v Verdict
		if v.checkOwners([]history.Op{current, woken}); (len(v.Violations) > 0) != broken {
			t.Errorf("certain until %v: %v", certain, v.Violations)
		}
	}
}
