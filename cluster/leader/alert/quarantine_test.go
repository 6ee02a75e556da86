// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/queue"
)

// decline polls the prefix chat once per second, and postpones each granted agent by a second. It returns
// the seconds of the grants, and the failures that the last grant has reported.
func (l *testLeader) decline(seconds int) (grantedAt []int, failures uint64) {
	l.t.Helper()
	for second := 1; second <= seconds; second++ {
		var lease hawser.LeaseID
		binary.BigEndian.PutUint64(lease[:], l.index)
		l.now = l.now.Add(time.Second)
		poll := &queue.Claim{Prefix: named("chat"), Topics: []queue.Topic{{}}, Leases: []hawser.LeaseID{lease}, Instance: "worker", TTL: time.Hour}
		for _, due := range l.apply(poll).Due {
			grantedAt = append(grantedAt, second)
			failures = due.Failures
			l.apply(&queue.Postpone{Agent: due.Agent, Fence: due.Token, Delay: time.Second})
			l.apply(&claim.EndLease{Lease: lease})
		}
	}
	return grantedAt, failures
}

func newQuarantine(t *testing.T) *testLeader {
	t.Helper()
	l := newTestLeader(t)
	l.apply(&queue.Serve{Prefix: named("chat")})
	l.save("chat/a", "hawser.wake=0")
	l.save("recovery/chat/a", "action=quarantine")
	return l
}

// A quarantined agent with waiting work backs off without counting as failing. Failures after the
// quarantine count again.
func TestFinder_QuarantineIsNoFailure(t *testing.T) {
	l := newQuarantine(t)
	grantedAt, failures := l.decline(243)
	if want := []int{1, 2, 4, 8, 16, 32, 64, 124, 184}; !slices.Equal(grantedAt, want) {
		t.Errorf("got grants at the seconds %v, want %v", grantedAt, want)
	}
	if failures != 1 {
		t.Errorf("got %d failures, want 1", failures)
	}
	l.after(0, 1, "chat/a agent-quarantined: the agent is in quarantine")

	l.save("recovery/chat/a", "action=release")
	l.wantFailing(0)
	l.fail("chat", "", 2)
	l.wantFailing(1)
}

// A repair restarts the backoff of a quarantined agent, as any save does.
func TestFinder_RepairInQuarantine(t *testing.T) {
	l := newQuarantine(t)
	l.now = l.now.Add(time.Hour)
	l.save("chat/a", "hawser.wake=0")
	grantedAt, _ := l.decline(10)
	if want := []int{1, 2, 4, 8}; !slices.Equal(grantedAt, want) {
		t.Errorf("got grants at the seconds %v, want %v", grantedAt, want)
	}
}
