// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Claim: the commands of a group share one entry, which is proposed when the last one arrives. An
// incomplete group waits for groupDelay, and delays no other command.
func TestProposer_GroupSharesAnEntry(t *testing.T) {
	begin, cast := votes("a", "b")
	for name, tt := range map[string]struct {
		size uint32
		// submit submits commands. The context member belongs to the group.
		submit func(r *rig, member, other context.Context)
		// want holds the number of commands in each entry. The last entry is proposed after wait.
		want []int
		wait time.Duration
	}{
		"a complete group": {3, func(r *rig, member, _ context.Context) {
			for range 3 {
				r.submit(member, save(1, 1))
			}
		}, []int{3}, 0},
		"a group of one": {1, func(r *rig, member, _ context.Context) { r.submit(member, save(1, 1)) }, []int{1}, 0},
		"an incomplete group": {3, func(r *rig, member, _ context.Context) {
			r.submit(member, save(1, 1))
			r.submit(member, save(2, 1))
		}, []int{2}, groupDelay},
		"another command takes the group along": {3, func(r *rig, member, other context.Context) {
			r.submit(member, save(1, 1))
			r.submit(other, save(2, 1))
		}, []int{2}, 0},
		"a vote keeps its own delay": {3, func(r *rig, member, other context.Context) {
			r.submit(other, begin)
			r.apply(1)
			r.submit(member, save(1, 1))
			r.submit(other, cast[0])
		}, []int{1, 2}, voteDelay},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, func(c *Config) { c.fullCommands = 64 })
				defer r.Close()
				r.lead(1)
				check := func(want []int) {
					t.Helper()
					synctest.Wait()
					var got []int
					for _, e := range r.entries()[1:] {
						got = append(got, len(e.batch.Commands))
					}
					if !slices.Equal(got, want) {
						t.Fatalf("got entries with %v commands, want %v", got, want)
					}
				}
				tt.submit(r, WithGroup(t.Context(), Group{ID: 7, Size: tt.size}), t.Context())
				if tt.wait > 0 {
					time.Sleep(tt.wait - time.Nanosecond)
					check(tt.want[:len(tt.want)-1])
					time.Sleep(time.Nanosecond)
				}
				check(tt.want)
			})
		})
	}
}

// Claim: groups that never become complete use bounded memory.
func TestGroupTracker_IsBounded(t *testing.T) {
	var groups groupTracker
	for id := range uint64(2*maxTrackedGroups + 1) {
		groups.awaitsMore(WithGroup(t.Context(), Group{ID: id, Size: 2}))
	}
	if n := len(groups.arrived); n > maxTrackedGroups {
		t.Errorf("%d groups are tracked, want at most %d", n, maxTrackedGroups)
	}
}
