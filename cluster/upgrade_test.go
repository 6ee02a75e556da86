// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"testing"
	"time"
)

// Claim: an upgrade hold is measured from the node's start, and HoldUntilFinished never expires.
func TestNode_HoldLeft(t *testing.T) {
	for hold, want := range map[time.Duration]time.Duration{0: 0, 4 * time.Hour: 0, 8 * time.Hour: 3 * time.Hour, HoldUntilFinished: HoldUntilFinished} {
		n := &Node{cfg: Config{HoldUpgrade: hold}, started: time.Now().Add(-5 * time.Hour)}
		if got := n.remainingHold(); got.Round(time.Hour) != want.Round(time.Hour) {
			t.Errorf("a hold of %v has %v left after 5h", hold, got)
		}
	}
}
