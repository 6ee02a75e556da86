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

// roles holds the state of the cluster's slots that cannot be read from their processes.
type roles struct {
	size int // the intended number of nodes

	mu     sync.Mutex // guards all below
	places []place
	// previously is true while all nodes run the previous version.
	previously bool
	// damages lists the intervals in which files were damaged.
	damages []Damage
}

// Damage is the interval from the corruption of a file to its repair or replacement.
type Damage struct{ Begin, End time.Time }

// place is a slot in which one node at a time runs.
type place struct {
	// id is the ID of the last known voter in this slot.
	id string
	// away is true if the slot should be empty.
	away bool
	// removed is true if the node has been, or is being, removed from the cluster.
	removed bool
	// damaged counts the corruptions that may still be present in the node's files.
	damaged int
	// renewed counts the nodes that have started here with an empty disk.
	renewed int
	// risks counts the active faults that may destroy the node's data.
	risks int
	// replaced is the directory with the previous node's files, or "".
	replaced string
	// began holds the disk's counters at the start of the process.
	began faultfs.Counts
	// stops counts the active pauses of the process, and since is the start of the first one. stood
	// is the longest time that the process has been paused.
	stops int
	since time.Time
	stood time.Duration
	// begun lists the times at which a process started, or resumed after a long pause.
	begun []time.Time
}

func newRoles(size, places int) *roles {
	r := &roles{size: size, places: make([]place, places)}
	for i := size; i < places; i++ {
		r.places[i].away = true
	}
	return r
}

// change calls change on slot i while holding the lock.
func (r *roles) change(i int, change func(*place)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.places[i])
}

func (r *roles) get(i int) place {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.places[i]
}

func (r *roles) isAway(i int) bool { return r.get(i).away }

// refusals are the exit codes with which a node may refuse damaged files, see
// docs/operations.md.
var refusals = []int{
	halt.Directory.ExitCode(), halt.Log.ExitCode(), halt.Stable.ExitCode(), halt.Engine.ExitCode(),
	halt.Damaged.ExitCode(), halt.Level.ExitCode(), halt.Diverged.ExitCode(), halt.RolledBack.ExitCode(),
}

// refusesWith reports whether a node that exited with code must not be restarted with its current
// files.
func (p place) refusesWith(code int) bool {
	return p.removed && code == halt.Removed.ExitCode() || p.damaged > 0 && slices.Contains(refusals, code)
}

// risk reserves nodes for a fault that destroys their data. The cluster may lose data if more than
// a minority is affected, so risk returns false if existing reservations plus nodes exceed a
// minority. A fault of all nodes destroys no durable data, and is allowed only without other
// reservations.
func (r *roles) risk(nodes []int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	held, all := 0, 0
	for i, p := range r.places[:r.size] {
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
		r.places[i].risks++
	}
	return true
}

func (r *roles) safe(nodes []int) {
	for _, i := range nodes {
		r.change(i, func(p *place) { p.risks-- })
	}
}

// atRisk returns a reserved node, or -1.
func (r *roles) atRisk() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.IndexFunc(r.places[:r.size], func(p place) bool { return p.risks > 0 })
}
