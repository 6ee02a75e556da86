// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"testing"
	"testing/synctest"
	"time"
)

// commit records back-to-back commits of duration took for the given period.
func commit(p *Pacer, took, during time.Duration) {
	for end := time.Now().Add(during); time.Now().Before(end); {
		time.Sleep(took)
		p.Committed(took)
	}
}

// Claim: background work pauses only during commits, and longer while they are slow, within limits.
// A lasting slowdown becomes the baseline.
func TestPacer_Pause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const piece = 10 * time.Millisecond
		var p Pacer
		expect := func(when string, least, most time.Duration) {
			t.Helper()
			if rest := p.Pause(piece); rest < least || rest > most {
				t.Errorf("%s: %s, want %s to %s", when, rest, least, most)
			}
		}
		expect("nothing was committed", 0, 0)
		commit(&p, time.Millisecond, time.Second)
		expect("as usual", piece, piece*11/10)
		commit(&p, 3*time.Millisecond, 500*time.Millisecond)
		expect("three times as slow", piece*27/10, piece*3)
		commit(&p, 20*time.Millisecond, time.Second)
		expect("much slower", maxPauseFactor*piece, maxPauseFactor*piece)
		if rest := p.Pause(time.Minute); rest != maxPause {
			t.Errorf("after a minute of work: %s", rest)
		}
		commit(&p, 20*time.Millisecond, 10*time.Minute)
		expect("slow for long", piece, piece*11/10)
		time.Sleep(2 * idleAfter)
		expect("nothing is committed any more", 0, 0)
	})
}

// Claim: the node is busy for as long as a commit takes, and slow commits do not raise the sync latency.
func TestPacer_SlowCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pacer
		p.Committed(time.Millisecond)
		p.BeginCommit()
		time.Sleep(time.Second)
		if !p.IsBusy() {
			t.Error("the node is idle during a commit")
		}
		p.Committed(time.Second)
		time.Sleep(2 * idleAfter)
		if p.IsBusy() {
			t.Error("the node is still busy after the commit")
		}
		if got := p.SyncLatency(); got != time.Millisecond {
			t.Errorf("the sync latency is %v, want 1ms", got)
		}
	})
}
