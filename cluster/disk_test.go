// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import "testing"

// The cluster counts as full exactly while no majority of the voters has enough free space.
func TestDiskMonitor_MajorityDecides(t *testing.T) {
	const gib = 1 << 30
	roomy, tight := space{free: 50 * gib, total: 100 * gib}, space{free: gib, total: 100 * gib}
	marked := func(s space, minFree uint64) space { return space{free: s.free, total: s.total, minFree: &minFree} }
	voters := []string{"a", "b", "c"}
	for _, tt := range []struct {
		name  string
		known map[string]space
		want  bool
	}{
		{"nothing known", nil, false},
		{"all have room", map[string]space{"a": roomy, "b": roomy, "c": roomy}, false},
		{"one full", map[string]space{"a": tight, "b": roomy, "c": roomy}, false},
		{"two full", map[string]space{"a": tight, "b": tight, "c": roomy}, true},
		{"two full, one silent", map[string]space{"a": tight, "b": tight}, true},
		{"one full, two silent", map[string]space{"a": tight}, false},
		{"two want less free than the leader", map[string]space{"a": tight, "b": marked(tight, gib), "c": marked(tight, 0)}, false},
		{"two want more free than the leader", map[string]space{"a": roomy, "b": marked(roomy, 60*gib), "c": marked(roomy, 60*gib)}, true},
		{"a full node that does not vote", map[string]space{"x": tight, "y": tight, "a": roomy}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newDiskMonitor(0)
			for node, s := range tt.known {
				w.observe(node, s)
			}
			if got := w.full(voters); got != tt.want {
				t.Fatalf("full = %v, want %v", got, tt.want)
			}
		})
	}
}

// By default the minimum free space is the larger of 5% and 2 GiB, but at most a quarter of the disk. It
// can be set to a fixed size, or disabled.
func TestDiskMonitor_MinFree(t *testing.T) {
	const gib = 1 << 30
	for _, tt := range []struct {
		minFree int64
		total   uint64
		want    uint64
	}{
		{0, 100 * gib, 5 * gib},
		{0, 10 * gib, 2 * gib},
		{0, 8 * gib, 2 * gib},
		{0, 3 * gib, 768 << 20},
		{gib, 100 * gib, gib},
		{-1, 100 * gib, 0},
	} {
		if got := newDiskMonitor(tt.minFree).minFree(tt.total); got != tt.want {
			t.Errorf("mark(%d) with min free %d = %d, want %d", tt.total, tt.minFree, got, tt.want)
		}
	}
}

// A removed node's disk is forgotten.
func TestDiskMonitor_Retain(t *testing.T) {
	w := newDiskMonitor(10)
	for _, node := range []string{"a", "b", "c"} {
		w.observe(node, space{free: 1, total: 100})
	}
	w.retain([]string{"a"})
	if w.full([]string{"b", "c"}) {
		t.Fatal("forgotten nodes still count")
	}
}

// The log kept for a member that is behind takes 8 GiB at most, and at most a
// fifth of the disk.
func TestKeepBehind(t *testing.T) {
	const gib = 1 << 30
	for total, want := range map[uint64]int64{0: 8 * gib, 10 * gib: 2 * gib, 40 * gib: 8 * gib, 1000 * gib: 8 * gib} {
		if got := keepBehind(total); got != want {
			t.Errorf("keepBehind(%d) = %d, want %d", total, got, want)
		}
	}
}

// The cluster's spare space is the most that a majority of the voters has.
func TestDiskMonitor_MajoritySpare(t *testing.T) {
	w := newDiskMonitor(10)
	for node, free := range map[string]uint64{"a": 5, "b": 30, "c": 50, "d": 70} {
		w.observe(node, space{free: free, total: 100})
	}
	for _, tt := range []struct {
		voters []string
		want   int64
	}{{[]string{"a"}, -5}, {[]string{"a", "b", "c"}, 20}, {[]string{"a", "b", "c", "d"}, 20}, {[]string{"a", "c", "silent"}, 40}} {
		if got := w.majoritySpare(tt.voters); got != tt.want {
			t.Errorf("majoritySpare(%v) = %d, want %d", tt.voters, got, tt.want)
		}
	}
}

// The memory that the condition memory-low asks for suffices, with the default caches and with fixed ones.
func TestResources_MemoryFor(t *testing.T) {
	const needed = 750 << 20
	small := ResourcesFor(512<<20, 1)
	if got := ResourcesFor(small.memoryFor(needed), 1).rebuildBudget(); got < needed {
		t.Errorf("with default caches, the budget becomes %d, want at least %d", got, needed)
	}
	small.CacheSize = 300 << 20
	small.Memory = small.memoryFor(needed)
	if got := small.rebuildBudget(); got != needed {
		t.Errorf("with fixed caches, the budget becomes %d, want %d", got, needed)
	}
}
