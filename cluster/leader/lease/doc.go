// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package lease tracks the deadlines of leases on the leader. The state machine records which
// leases are open and which resources they hold. The remaining time of each lease exists only in
// the leader's memory.
//
// # Guarantees
//
//   - A lease lives for a full TTL after the leader received its last acknowledged renewal, by that
//     leader's clock. A lease that is not renewed expires, provided that a leader stays in office.
//   - A renewal ([Manager.Renew]) extends the deadline when it is received. The leader acknowledges
//     the renewal only after a read index round that began after the receipt, and only while the
//     lease is open under the same LeaderStart. The round proves that no newer leader had started
//     at the time of receipt. A leader that starts later gives every lease a full TTL.
//   - A lease whose deadline has passed is closed in memory before its end is proposed. A renewal then
//     reports it as expired: at once if it also renews an open lease, and otherwise after the
//     proposal's result. If the proposal was not executed or its outcome is unknown, the leader
//     retries until the lease or the term has ended. The lease stays closed.
//   - Once the table is loaded, a renewal reads no storage. The table knows each lease's owner.
//   - The proposal names the LeaderStart under which the deadline ran, and the state machine
//     rejects it after a newer one. A leader that was deposed without knowing it therefore cannot
//     expire a lease.
//   - When a third party revokes a hold, the successor gets the resource after one of two events.
//     Either the old holder acknowledges the revocation, which this package does not handle, or the
//     deadline that the holder had at the revocation passes. No renewal promised the holder more
//     time before it learned of the revocation.
//   - Time during which this process was paused does not count: a tick that is more than 100 ms
//     late extends every deadline by the same amount.
//
// # Implementation
//
// [Manager.OnApplied] sees every entry that the local state machine applies, before any caller gets
// the result. It starts a table when it sees this node's LeaderStart, and then records the leases
// that entries open and end. [Manager.Run] loads the older open leases from a view of the state
// machine. If both know a lease, the record from OnApplied is newer.
//
// Deadlines are kept in a timing wheel with 512 slots of 20 ms. A renewal only writes the new
// deadline into the lease. When the wheel reaches the lease's slot, the lease moves to the slot of
// its current deadline. A renewal therefore costs one lookup, and the wheel touches each lease
// about once per TTL.
//
// # Goroutines
//
// Package leader runs [Manager.Run], which starts one goroutine to load the table, and up to 32
// while there are proposals to make. Run waits for them. No lock is held while another package is
// called.
package lease
