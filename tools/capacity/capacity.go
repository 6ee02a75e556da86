// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package capacity

import "time"

// Measured costs of a save. The CPU times come from "hawser bench save --clients 64 --size 1024".
// For larger sizes they come from "hawser state save" with 100 MiB, measured until the nodes have
// verified the state.
const (
	leaderTime = 97 * time.Microsecond
	otherTime  = 49 * time.Microsecond
	// leaderMiB and otherMiB are the additional CPU times per MiB sent.
	leaderMiB = 45 * time.Millisecond
	otherMiB  = 26 * time.Millisecond
	// overhead is the number of bytes that the log and the store add to each save, as measured by
	// "make costs". written is the write amplification factor on a node's disk.
	overhead = 300
	written  = 2.5
	// step is the number of bytes that a save of a real agent sends, 1/89 of its state.
	step = 2200
)

// These are the additional costs of a save in a cluster with a million agents, compared with a
// cluster of fewAgents. Each is the worse of two measurements: the times are for deltas (make
// growth DELTAS=1), and the bytes are for whole states (make growth). There are no measurements
// between the two sizes, so the model applies the full cost to any cluster above fewAgents.
const (
	fewAgents      = 1_000
	manyLeaderTime = 125 * time.Microsecond
	manyOtherTime  = 56 * time.Microsecond
	manyBytes      = 500
)

const (
	// maxUtilization is the max utilization of a CPU or disk. Saves slow down beyond it.
	maxUtilization = 0.6
	// maxCores is the max number of cores that the model counts. A Raft group has one log, and
	// larger machines have not been measured.
	maxCores = 4
)

// machine is a typical cloud machine type.
type machine struct {
	cores int
	disk  float64 // write bandwidth in bytes per second
}

// save describes a save by the bytes that it sends and the number of agents in the cluster.
type save struct{ bytes, agents float64 }

// cpuTime returns the CPU time of s on the leader and on each other node.
func (s save) cpuTime() (leader, other time.Duration) {
	more := max(0, s.bytes-1024) / (1 << 20)
	leader, other = leaderTime+time.Duration(more*float64(leaderMiB)), otherTime+time.Duration(more*float64(otherMiB))
	if s.agents > fewAgents {
		return leader + manyLeaderTime, other + manyOtherTime
	}
	return leader, other
}

// disk returns how many bytes s writes on each node.
func (s save) disk() float64 {
	if s.agents > fewAgents {
		return written*(s.bytes+overhead) + manyBytes
	}
	return written * (s.bytes + overhead)
}

// sustains returns how many saves like s per second a cluster of three machines of type m can
// sustain. It also reports whether the disk is the bottleneck.
func (m machine) sustains(s save) (saves float64, byDisk bool) {
	leader, _ := s.cpuTime()
	processors := maxUtilization * float64(min(m.cores, maxCores)) / leader.Seconds()
	disks := maxUtilization * m.disk / s.disk()
	return min(processors, disks), disks < processors
}
