// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/internal/long"
	"github.com/hawserdb/hawser/internal/simdisk"
)

// during returns the disk before each change that is made while do runs.
func during(d *simdisk.Disk, do func()) []*simdisk.Disk {
	var mu sync.Mutex // stores make changes of their own
	var all []*simdisk.Disk
	d.Watch(func(string) {
		mu.Lock()
		defer mu.Unlock()
		all = append(all, d.Clone())
	})
	do()
	d.Watch(nil)
	mu.Lock()
	defer mu.Unlock()
	return all
}

// Claim: a process is killed in the middle of a switch, and the power fails while the next one
// starts: it removes the other store, and moves the marker of its own to a new manifest. The pointer
// names a whole store then.
func TestHome_PowerCutInTheStartAfterAKill(t *testing.T) {
	long.Medium(t)
	d := simdisk.New(1)
	h, db, err := OpenHome("/home", small(d.FS()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Discard() }()
	set(t, db, "a", "1")
	err = db.Checkpoint("/next")
	staged, stageErr := h.Stage("/next")
	if err := errors.Join(err, stageErr); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = staged.Discard() }()
	killed := during(d, func() { err = h.Switch() })
	if err != nil || len(killed) == 0 {
		t.Fatalf("%d changes: %v", len(killed), err)
	}
	start := func(d *simdisk.Disk) {
		_, db, err := OpenHome("/home", small(d.FS()))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = db.Discard() }()
		if got := scan(t, db, "a", "b"); got != "a=1 " {
			t.Fatalf("the store has %q", got)
		}
	}
	for _, d := range killed {
		for _, cut := range during(d, func() { start(d) }) {
			cut.Restart(simdisk.Torn)
			start(cut)
		}
	}
}
