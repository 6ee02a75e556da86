// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"testing"
	"testing/synctest"
	"time"
)

// Claim: entries are delayed only while the follower's state machine is far behind, and the leader
// still gets a response in time.
func TestTransport_ThrottlesOnApplyBacklog(t *testing.T) {
	const entry = 1 << 20
	for _, tt := range []struct {
		name string
		at   fakeProgress
		want time.Duration
	}{
		{"far behind", fakeProgress{applied: 10, commit: 90}, maxBacklogWait},
		{"a little behind", fakeProgress{applied: 40, commit: 90}, 0},
		{"little is committed", fakeProgress{applied: 1, commit: 2}, 0},
		{"leads", fakeProgress{applied: 10, commit: 90, leader: true}, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &logStore{progress: &tt.at, first: 1, last: 100}
				s.sizes.step = entry
				for i := uint64(1); i <= 100; i++ {
					s.sizes.add(i, entry)
				}
				tr := &transport{failStop: &failStop{stopped: make(chan struct{})}, stopping: make(chan struct{}), receiver: (*inbound)(&Replica{logs: s})}
				began := time.Now()
				tr.throttle()
				if took := time.Since(began); took != tt.want {
					t.Errorf("it waits %v, want %v", took, tt.want)
				}
			})
		})
	}
}
