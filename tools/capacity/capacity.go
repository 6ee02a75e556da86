// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package capacity

import "time"

// Measured costs of a save. Processor times are of "hawser bench save --clients 64 --size 1024",
// and beyond that size of "hawser state save" with 100 MiB, until the nodes have verified the state.
const (
	leaderTime = 97 * time.Microsecond
	otherTime  = 49 * time.Microsecond
	// leaderMiB and otherMiB are for each MiB that is sent.
	leaderMiB = 45 * time.Millisecond
	otherMiB  = 26 * time.Millisecond
	// overhead is how many bytes log and store add to what is sent (make costs), written how
	// often each byte is written to a node's disk.
	overhead = 300
	written  = 2.5
	// step is how many bytes a save of a real agent sends: 89 times less than its state has.
	step = 2200
)

// What a save costs more in a cluster with a million agents than with fewAgents. The times are those of
// differences (make growth DELTAS=1), and the bytes those of whole states (make growth), because both are
// the higher ones. Nothing was measured in between, so all of it counts from there on.
const (
	fewAgents      = 1_000
	manyLeaderTime = 125 * time.Microsecond
	manyOtherTime  = 56 * time.Microsecond
	manyBytes      = 500
)

const (
	// load is the part of a processor or disk that may be busy: beyond it saves get slow.
	load = 0.6
	// maxCores is how many cores count. A group has one log, and nobody has measured more.
	maxCores = 4
)

// machine is a node of a kind that clouds offer.
type machine struct {
	cores int
	disk  float64 // bytes a second that can be written
}

// save is one that sends so many bytes to a cluster of so many agents.
type save struct{ bytes, agents float64 }

// processor returns the processor time of s on the leader and on each other node.
func (s save) processor() (leader, other time.Duration) {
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

// sustains returns how many such saves three such machines take a second, and
// whether the disk is what limits them.
func (m machine) sustains(s save) (saves float64, byDisk bool) {
	leader, _ := s.processor()
	processors := load * float64(min(m.cores, maxCores)) / leader.Seconds()
	disks := load * m.disk / s.disk()
	return min(processors, disks), disks < processors
}
