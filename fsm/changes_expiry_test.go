// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: the change log drops changes after 30 days, also across restarts. An increment can continue
// every backup that lacks only newer changes, however long the cluster was idle.
func TestChanges_Expire(t *testing.T) {
	opts := smallEngine(vfs.NewMem())
	s := newChanger(t, opts)
	days := []int64{1, 2, 3, 20, 31, 32, 33, 34, 60, 400, 401, 500}
	var positions []snapshot.Position
	for i, today := range days {
		if i%3 == 0 {
			if err := s.m.Close(); err != nil {
				t.Fatal(err)
			}
			s.m = open(t, "state", opts)
		}
		s.index++
		name := fmt.Sprint("day-", today)
		must(s.m.Apply([]fsm.Entry{command(s.index, today*int64(24*time.Hour), newSave(agentID(name), "state", name))}))
		for j, position := range positions {
			got := incrementSince(t, s.m, position) != nil
			if want := today-days[j+1] < 30; got != want {
				t.Errorf("day %d: an increment can continue the backup of day %d: got %v, want %v", today, days[j], got, want)
			}
		}
		positions = append(positions, s.position())
	}
}
