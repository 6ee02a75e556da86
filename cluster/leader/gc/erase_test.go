// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/fsm/history"
)

// The janitor erases the contents of removed versions in the tick after it finds them. It stages
// large contents in parts, and replaces the start of a segment with a keyframe.
func TestJanitor_Erases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		m.states[agentID("a")] = []byte("state")
		m.erasures = []history.Erasure{
			{Agent: agentID("a"), Segment: 1, To: 3, Base: 1, Next: 3},
			{Agent: agentID("a"), Segment: 2, To: 9, Base: 1, Next: 3},
			{Agent: agentID("a"), Segment: 3, To: 1, Next: 3},
		}
		m.start(t)
		time.Sleep(eraseInterval + tickInterval)
		m.inspect(func() {
			if len(m.erasures) != 0 {
				t.Errorf("left %v", m.erasures)
			}
		})
		erases, parts, replaces := of[*history.EraseFor](m), of[*history.Part](m), of[*history.ReplaceFor](m)
		if len(erases) != 2 || len(replaces) != 1 || len(parts) != 2 || parts[0].Upload != erases[1].Content.Upload || parts[0].Upload == [16]byte{} {
			t.Errorf("%d erases, %d replaces, parts %v", len(erases), len(replaces), parts)
		}
	})
}

// If the janitor cannot erase the bytes of removed versions, it does not try again until more
// versions have been removed.
func TestJanitor_LeavesLongDifferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		m.erasures = []history.Erasure{{Agent: agentID("a"), Segment: 1, From: 3, To: tooLong, Base: 2, Next: 5}}
		m.start(t)
		for tries := 1; tries <= 2; tries++ {
			time.Sleep(5 * eraseInterval)
			m.inspect(func() {
				if m.refused != tries {
					t.Errorf("tried %d times, want %d", m.refused, tries)
				}
				m.erasures[0].From, m.erasures[0].Base = 2, 1
			})
		}
	})
}
