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
	// By default, 1/minFreeDivisor of the disk or minFreeBytes must be free, whichever is more. On a small
	// disk, 1/smallDiskDivisor is enough.
	minFreeDivisor   = 20
	minFreeBytes     = 2 << 30
	smallDiskDivisor = 4
	// unknownSpare is the spare space of a disk that has not been measured. It exceeds every real disk.
	unknownSpare = 1 << 60
)

// space holds the free and total bytes of a file system.
type space struct {
	free, total uint64
	// minFree is the minimum free space that another node has reported for its own disk. It is nil
	// for this node, and for older versions that do not report it. If it is nil, this node's
	// minimum applies.
	minFree *uint64
}

// diskMonitor tracks the voters' free disk space and reports when the cluster must stop growing.
// The cluster may grow only while a majority of the voters have the free space that each of them
// requires. This rule ensures that an accepted entry can also be written.
type diskMonitor struct {
	// minFree returns the free space that this node requires on a file system of total bytes.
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
		w.minFree = func(total uint64) uint64 { return max(total/minFreeDivisor, min(minFreeBytes, total/smallDiskDivisor)) }
	}
	return w
}

// observe records a node's report of its disk. It ignores a report with a total of zero.
func (w *diskMonitor) observe(node string, s space) {
	if s.total == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.known[node] = s
}

// full reports whether fewer than a majority of the voters have enough free space.
func (w *diskMonitor) full(voters []string) bool { return w.majoritySpare(voters) < 0 }

// majoritySpare returns the bytes by which the cluster can grow before it is full. A voter that has not
// reported counts as having space, so that a node that is down does not make the cluster look full.
func (w *diskMonitor) majoritySpare(voters []string) int64 {
	if len(voters) == 0 {
		return unknownSpare
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	spares := make([]int64, len(voters))
	for i, v := range voters {
		spares[i] = w.spare(w.known[v])
	}
	slices.Sort(spares)
	return spares[(len(voters)-1)/2]
}

// spare returns the free bytes of a disk beyond its reserve. The result is negative on a full disk.
func (w *diskMonitor) spare(s space) int64 {
	if s.total == 0 {
		return unknownSpare
	}
	reserve := w.minFree(s.total)
	if s.minFree != nil {
		reserve = *s.minFree
	}
	return int64(min(s.free, unknownSpare)) - int64(min(reserve, unknownSpare))
}

// checkDisks updates storageFull from this node's disk and, on the leader, from the other voters'
// latest reports.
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

// retain drops the reports of nodes that are not in members.
func (w *diskMonitor) retain(members []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.known, func(node string, _ space) bool { return !slices.Contains(members, node) })
}

const (
	// maxBehindBytes limits the log that is retained for a lagging member. behindDivisor limits it
	// further to 1/5 of the disk.
	maxBehindBytes = 8 << 30
	behindDivisor  = 5
)

// keepBehind returns how many bytes of log are retained for a lagging member on a disk of total
// bytes.
func keepBehind(total uint64) int64 {
	if total == 0 {
		return maxBehindBytes
	}
	return int64(min(maxBehindBytes, total/behindDivisor))
}

// retention returns the node's log retention settings.
func (n *Node) retention() consensus.Retention {
	r := n.cfg.Tuning.Retention
	if s, err := n.space(); err == nil && r.KeepBehindBytes == 0 {
		r.KeepBehindBytes = keepBehind(s.total)
	}
	return r
}

// spareBytes returns the free bytes of this node's disk beyond its reserve.
func (n *Node) spareBytes() int64 {
	s, err := n.space()
	if err != nil {
		return unknownSpare
	}
	return n.disks.spare(s)
}

// space returns the free and total bytes of the data directory's file system, excluding reserved
// space.
func (n *Node) space() (space, error) {
	free, total, err := n.dir.Space()
	return space{free: free, total: total}, err
}
