// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol_test

import (
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

func TestAdaptiveTimeout(t *testing.T) {
	repeat := func(p *flowcontrol.AdaptiveTimeout, after ...time.Duration) {
		for i := range 100 * len(after) {
			p.Answered(after[i%len(after)])
		}
	}
	var p flowcontrol.AdaptiveTimeout
	expect := func(why string, least, most time.Duration) {
		t.Helper()
		if limit := p.Limit(); limit < least || limit > most {
			t.Errorf("%s: a limit of %v, want %v to %v", why, limit, least, most)
		}
	}
	expect("a node that nobody knows", 500*time.Millisecond, 500*time.Millisecond)
	repeat(&p, 2*time.Millisecond)
	expect("a quick node", 500*time.Millisecond, 500*time.Millisecond)
	repeat(&p, 300*time.Millisecond, 700*time.Millisecond)
	expect("a busy node, whose slowest answers still count", time.Second, 2*time.Second)
	repeat(&p, time.Millisecond)
	expect("a node that is quick again", 500*time.Millisecond, 500*time.Millisecond)
	for range 64 { // simulate 64 concurrent calls that all time out
		p.Missed(500 * time.Millisecond)
	}
	expect("a node that did not answer once", time.Second, time.Second)
	for range 10 {
		p.Missed(p.Limit())
	}
	expect("a node that never answers", 4*time.Second, 4*time.Second)
}
