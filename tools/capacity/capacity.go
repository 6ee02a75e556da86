// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package capacity

import "time"

// Costs of a save. The CPU times are measured with "hawser bench save", as docs/performance.md
// describes.
const (
	leaderTime = 171 * time.Microsecond
	otherTime  = 72 * time.Microsecond
	// leaderMiB and otherMiB are the additional CPU times for a save of 1 MiB.
	leaderMiB = 44650 * time.Microsecond
	otherMiB  = 22428 * time.Microsecond
	// overhead is the number of bytes that the log and the store add to each save, as measured by
	// "make generate NAME=costs". written is the assumed write amplification factor on a node's disk.
	overhead = 300
	written  = 2.5
	// flushesPerMiB is the number of times that a save of 1 MiB flushes a node's disk, as measured by "make
	// disks". Concurrent small saves share their flushes. flushTime is the duration of a cloud volume's flush.
	flushesPerMiB = 6
	flushTime     = 5 * time.Millisecond
)

// maxUtilization is the max utilization of a CPU or disk. Saves slow down beyond it.
const maxUtilization = 0.6

// machine is a typical cloud machine type.
type machine struct {
	cores int
	disk  float64 // write bandwidth in bytes per second
}

// save describes a save in the capacity model. Its only property is the number of bytes that it
// sends.
type save struct{ bytes float64 }

// largeness is 0 for a save of up to 1 KiB, and 1 for a save of 1 MiB.
func (s save) largeness() float64 { return max(0, s.bytes-1024) / (1<<20 - 1024) }

// cpuTime returns the CPU time of s on the leader and on each other node.
func (s save) cpuTime() (leader, other time.Duration) {
	more := s.largeness()
	return leaderTime + time.Duration(more*float64(leaderMiB)), otherTime + time.Duration(more*float64(otherMiB))
}

// diskSeconds returns how long s keeps each node's disk busy, given its bandwidth in bytes per second.
func (s save) diskSeconds(bandwidth float64) float64 {
	return written*(s.bytes+overhead)/bandwidth + s.largeness()*flushesPerMiB*flushTime.Seconds()
}

// sustains returns how many saves like s per second a cluster of three machines of type m can
// sustain. It also reports whether the disk is the bottleneck.
func (m machine) sustains(s save) (saves float64, byDisk bool) {
	leader, _ := s.cpuTime()
	processors := maxUtilization * float64(m.cores) / leader.Seconds()
	disks := maxUtilization / s.diskSeconds(m.disk)
	return min(processors, disks), disks < processors
}
