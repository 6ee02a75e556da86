// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// Claim: a snapshot contains exactly the earlier commits, although snapshots between two commits
// share one Pebble snapshot. None is leaked, which would make Pebble's Close fail.
func TestSnapshot_SharedBetweenCommits(t *testing.T) {
	d := mustOpen(t, t.TempDir(), small(nil))
	set(t, d, "n", "000")
	var committed atomic.Int64
	var readers sync.WaitGroup
	const commits = 300
	read := func() error {
		before := committed.Load()
		s, err := d.Snapshot()
		if err != nil {
			return err
		}
		first, _, err := s.Get([]byte("n"))
		if err != nil || string(first) < fmt.Sprintf("%03d", before) {
			t.Errorf("after commit %d a snapshot has %q, %v", before, first, err)
		}
		made, _ := s.Once(func() (any, error) { return string(first), nil })
		for range 10 { // concurrent with commits
			runtime.Gosched()
		}
		if again, _, err := s.Get([]byte("n")); err != nil || string(again) != string(first) || made != string(first) {
			t.Errorf("a snapshot of %q has %q later and %v for all, %v", first, again, made, err)
		}
		return s.Close()
	}
	for range 8 {
		readers.Go(func() {
			for committed.Load() < commits {
				if err := read(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for n := range commits {
		set(t, d, "n", fmt.Sprintf("%03d", n+1))
		committed.Store(int64(n) + 1)
	}
	readers.Wait()
	if err := read(); err != nil { // this read leaves a snapshot in the cache, which Close must release
		t.Error(err)
	}
	if err := d.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}
