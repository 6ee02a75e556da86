// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
)

// during runs do, and returns one copy of the disk for each change that do makes. Each copy is
// taken just before its change.
func during(d *simdisk.Disk, do func()) []*simdisk.Disk {
	var mu sync.Mutex // stores also write from background goroutines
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

// Claim: the pointer file names an intact store even if the process is killed during Switch and the
// power then fails during the next start. The next start is risky because it removes the other
// store and moves Pebble's marker to a new manifest.
func TestHome_PowerCutInTheStartAfterAKill(t *testing.T) {
	testutil.Medium(t)
	d := simdisk.New(1)
	h, db, err := OpenStoreDir("/home", small(d.FS()))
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
		_, db, err := OpenStoreDir("/home", small(d.FS()))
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

// Claim: a start with a pending compaction fails without a panic if the disk is full when Pebble
// writes its options. Method: run several flushes and their compaction, copy the disk before each
// table is created, and start from each copy.
func TestHome_FullDiskInAStartThatCompacts(t *testing.T) {
	d := simdisk.New(1)
	_, db, err := OpenStoreDir("/home", small(d.FS()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Discard() }()
	killed := make(chan *simdisk.Disk, 20)
	d.Watch(func(change string) {
		if strings.HasPrefix(change, "create") && strings.HasSuffix(change, ".sst") && len(killed) < cap(killed)/2 {
			killed <- d.Clone()
		}
	})
	for len(killed) < cap(killed)/2 {
		set(t, db, "a", "1", "z", "1")
		if err := db.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	for range len(killed) {
		d := <-killed
		d.Watch(func(change string) {
			if strings.HasSuffix(change, ".dbtmp") {
				d.SetFree(0)
			}
		})
		if _, _, err := OpenStoreDir("/home", small(d.FS())); !halt.Full(err) {
			t.Errorf("a start on a full disk: %v", err)
		}
	}
}
