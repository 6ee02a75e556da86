// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// panicking is a state machine whose Apply panics.
type panicking struct{ Machine }

func (panicking) Apply([]fsm.Entry) ([]fsm.Applied, error) { panic("a defect") }

// A state machine bug stops the replica but leaves its directory usable, because every replica hits
// the bug at the same entry.
func TestMachineFSM_DefectIsNoDamage(t *testing.T) {
	dir := t.TempDir()
	var halted error
	l := newFailStop(disk.OS, dir, time.Minute, testLogger(t), func(err error) { halted = err })
	f := &machineFSM{machine: panicking{}, failStop: l}
	if answers := f.ApplyBatch([]*raft.Log{{Index: 1, Term: 1, Type: raft.LogCommand}}); len(answers) != 1 {
		t.Fatalf("%d answers", len(answers))
	}
	if stopped, ok := errors.AsType[*halt.Error](halted); !ok || stopped.Reason != halt.Engine {
		t.Errorf("halted with %v", halted)
	}
	if err := CheckQuarantine(disk.OS, dir); err != nil {
		t.Errorf("the directory is closed: %v", err)
	}
}
