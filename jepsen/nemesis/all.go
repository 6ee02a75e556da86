// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

// All returns every fault. A fault belongs here if it needs a real kernel, process or file, or if a
// mutant names it. The simulator covers the other partitions, kills and slow disks.
func All() []Fault {
	faults := []Fault{
		kill(one), kill(leader), rolling(),
		pause(one), pause(leader), pause(majority), pause(all), starve(one), starve(leader),
		isolate(one), unplug(leader), oneWay(one), slow(), poor(), narrowLinks(), move(one), move(all),
		power(exposed), power(all), lostWrites(), putBack(), syncError("sync-error", 1, one), syncError("sync-errors", -1, leader),
		hungDisk(leader), fullDisk(all), narrowDisks(),
		clockJump(one), clockJump(leader), transfers(), addRemove(), upgrade(),
		killClient(), pauseClient(), pauseResource(),
	}
	return append(faults, rots()...)
}
