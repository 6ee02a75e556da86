// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/jepsen/faultfs"
)

// slotTable holds, for each node index of the cluster, the state that cannot be read from the
// node's process.
type slotTable struct {
	size int // the intended number of nodes

	mu    sync.Mutex // guards all below
	slots []slot
	// runsPrevious is true while all nodes run the previous version.
	runsPrevious bool
	// damages lists the intervals in which files were damaged.
	damages []Damage
}

// Damage is the interval from the corruption of a file to its repair or replacement.
type Damage struct{ Begin, End time.Time }

// slot is a position in the cluster. One node at a time runs in it, and a new node may replace that
// node.
type slot struct {
	// id is the ID of the last known voter at this node index.
	id string
	// empty is true if no node should run at this position in the cluster's list of nodes.
	empty bool
	// removed is true if the node has been, or is being, removed from the cluster.
	removed bool
	// damaged counts the corruptions that may still be present in the node's files.
	damaged int
	// renewed counts how often a new node with an empty disk has started at this node index.
	renewed int
	// risks counts the active faults that may destroy the node's data.
	risks int
	// replaced is the directory with the previous node's files, or "".
	replaced string
	// began holds the values that the disk's counters had when the node's process started.
	began faultfs.Counts
	// stops counts the active pauses of the process. since is the start of the first active pause.
	// stood is the longest time that the process has been paused.
	stops int
	since time.Time
	stood time.Duration
	// begun lists the times at which a process started, or resumed after a long pause.
	begun []time.Time
}

func newSlotTable(size, places int) *slotTable {
	r := &slotTable{size: size, slots: make([]slot, places)}
	for i := size; i < places; i++ {
		r.slots[i].empty = true
	}
	return r
}

// change calls change on the state of the node at index i, while holding the lock.
func (r *slotTable) change(i int, change func(*slot)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.slots[i])
}

func (r *slotTable) get(i int) slot {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.slots[i]
}

func (r *slotTable) isEmpty(i int) bool { return r.get(i).empty }

// refusals are the exit codes with which a node may refuse damaged files, see
// docs/operations.md.
var refusals = []int{
	halt.Directory.ExitCode(), halt.Log.ExitCode(), halt.Stable.ExitCode(), halt.Engine.ExitCode(),
	halt.Damaged.ExitCode(), halt.Level.ExitCode(), halt.Diverged.ExitCode(), halt.RolledBack.ExitCode(),
}

// refusesWith reports whether the exit code means that the node rejects its current files, and so
// must not be restarted with them.
func (p slot) refusesWith(code int) bool {
	return p.removed && code == halt.Removed.ExitCode() || p.damaged > 0 && slices.Contains(refusals, code)
}

// risk reserves nodes for a fault that destroys their data. The cluster may lose data if more than
// a minority of nodes is affected, so risk returns false if the new and the existing reservations
// together exceed a minority. A fault that affects all nodes destroys no durable data, and is
// allowed only if there are no other reservations.
func (r *slotTable) risk(nodes []int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	held, all := 0, 0
	for i, p := range r.slots[:r.size] {
		if p.risks > 0 {
			held++
		}
		if p.risks > 0 || slices.Contains(nodes, i) {
			all++
		}
	}
	if held > 0 && all > (r.size-1)/2 {
		return false
	}
	for _, i := range nodes {
		r.slots[i].risks++
	}
	return true
}

func (r *slotTable) safe(nodes []int) {
	for _, i := range nodes {
		r.change(i, func(p *slot) { p.risks-- })
	}
}

// atRisk returns the index of a node whose data an active fault may destroy, or -1.
func (r *slotTable) atRisk() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.IndexFunc(r.slots[:r.size], func(p slot) bool { return p.risks > 0 })
}
