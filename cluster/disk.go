// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"maps"
	"slices"
	"sync"

	"github.com/hawserdb/hawser/cluster/consensus"
)

const (
	minFreeDivisor = 20      // 1/20 = 5 %
	minFreeBytes   = 2 << 30 // and at least 2 GiB
)

// space is the free and total bytes of a file system.
type space struct {
	free, total uint64
	// minFree is how much another node wants to stay free there. It is nil for this node, and for
	// nodes of versions that do not tell it: then the mark of this node counts.
	minFree *uint64
}

// diskMonitor knows how much disk the voters have and says when the cluster
// must not grow: while no majority of them is above its own mark, so that an
// entry that is taken can also be written.
type diskMonitor struct {
	// minFree returns the bytes that this node wants to stay free of a file system's total.
	minFree func(total uint64) uint64

	mu    sync.Mutex
	known map[string]space // by ServerID; guarded by mu
}

func newDiskMonitor(minFree int64) *diskMonitor {
	w := &diskMonitor{known: map[string]space{}}
	switch {
	case minFree < 0:
		w.minFree = func(uint64) uint64 { return 0 }
	case minFree > 0:
		w.minFree = func(uint64) uint64 { return uint64(minFree) }
	default:
		w.minFree = func(total uint64) uint64 { return max(total/minFreeDivisor, minFreeBytes) }
	}
	return w
}

// observe notes what a node said of its disk. Zero totals say nothing.
func (w *diskMonitor) observe(node string, s space) {
	if s.total == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.known[node] = s
}

// full reports whether fewer than a majority of voters is above the mark. A
// voter that said nothing yet counts as having room: a node that is down has
// to be outvoted by the disks that are known, not by silence.
func (w *diskMonitor) full(voters []string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	withSpace := 0
	for _, v := range voters {
		if s, known := w.known[v]; !known || w.hasSpace(s) {
			withSpace++
		}
	}
	return len(voters) > 0 && withSpace <= len(voters)/2
}

func (w *diskMonitor) hasSpace(s space) bool {
	if s.minFree != nil {
		return s.free >= *s.minFree
	}
	return s.free >= w.minFree(s.total)
}

// checkDisks judges the disks of the voters: its own, and the others by their last answers to this
// node as their leader.
func (n *Node) checkDisks(own space) {
	n.disks.observe(n.id, own)
	voters := n.replica.voters()
	for _, id := range voters {
		if f, known := n.tracker.Follower(id); known {
			n.disks.observe(id, space{free: f.FreeBytes, total: f.TotalBytes, minFree: f.MinFreeBytes})
		}
	}
	n.storageFull.Store(n.disks.full(voters))
}

// retain drops what is known of nodes that are no longer members.
func (w *diskMonitor) retain(members []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.known, func(node string, _ space) bool { return !slices.Contains(members, node) })
}

const (
	// maxBehindBytes is the most log kept for a member that is behind, and
	// behindDivisor the share of the disk that it may take: 1/5 = 20 %.
	maxBehindBytes = 8 << 30
	behindDivisor  = 5
)

// keepBehind returns how much log is kept for a member that is behind, on a
// disk of total bytes.
func keepBehind(total uint64) int64 {
	if total == 0 {
		return maxBehindBytes
	}
	return int64(min(maxBehindBytes, total/behindDivisor))
}

// retention returns how much log the node keeps.
func (n *Node) retention() consensus.Retention {
	r := n.cfg.Tuning.Retention
	if s, err := n.space(); err == nil && r.KeepBehindBytes == 0 {
		r.KeepBehindBytes = keepBehind(s.total)
	}
	return r
}

// space returns the space of the file system with the node's data, without what is set aside.
func (n *Node) space() (space, error) {
	free, total, err := n.dir.Space()
	return space{free: free, total: total}, err
}
