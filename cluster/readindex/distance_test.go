// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package readindex

import (
	"testing"
	"testing/synctest"
	"time"
)

// Claim: the distance is that of the nearest majority that responds, and a busy voter is not distant.
func TestIndexer_Distance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const far = 150 * time.Millisecond
		x := newCluster(t, "a", "b", "c")
		defer x.Close()
		check := func(when string, want time.Duration) {
			time.Sleep(3 * idleRoundInterval)
			if got := x.Distance(); got != want {
				t.Errorf("%s: the distance is %v, want %v", when, got, want)
			}
		}
		x.change("b", func(n *node) { n.delay = time.Millisecond })
		x.change("c", func(n *node) { n.delay = far })
		check("with a near voter", 0)
		x.change("b", func(n *node) { n.delay = far / 2 })
		check("while it is busy", 0)
		x.change("b", func(n *node) { n.err = errDown })
		check("after it has failed", far)
		x.mu.Lock()
		x.voters = []string{"a"}
		x.mu.Unlock()
		check("alone", 0)
	})
}
