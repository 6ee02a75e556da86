// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package lease is the leader's table of the deadlines of leases. The state machine records which
// leases are open and what they hold. The remaining time of each lease is only here, in the
// leader's memory.
//
// # Promises
//
//   - A lease lives for a full TTL after the leader received its last acknowledged renewal, by that
//     leader's clock. A lease that nobody renews does expire, provided that a leader stays in
//     office.
//   - A renewal ([Manager.Renew]) moves the deadline when it is received. The leader acknowledges
//     the renewal only after a term round that began after the receipt, and only while the lease is
//     open under the same LeaderStart. The round proves that no newer leader had started at the
//     receipt. A leader that starts later gives every lease a full TTL.
//   - A lease whose deadline has passed is closed in memory before its end is proposed. Renewals of
//     that lease then wait for the proposal's result. If the proposal was not executed or its
//     outcome is unknown, the leader retries until the lease or the term has ended. The lease stays
//     closed.
//   - The proposal names the LeaderStart under which the deadline ran, and the
//     state machine refuses it after a newer one: a leader that was deposed
//     without knowing it ends nothing.
//   - When a third party ends a hold, the successor gets the resource after one of two events.
//     Either the old holder acknowledges the end, which this package does not handle, or the
//     deadline that the holder had at the end passes. No renewal promised the holder more time
//     before it learned of the end.
//   - Time in which this process did not run does not count: a tick that is
//     late by more than 100 ms moves every deadline by as much.
//
// # How it works
//
// [Manager.OnApplied] sees every entry that the local machine applies, before any caller gets the
// result. It starts a table when it sees this node's LeaderStart, and then records the leases that
// entries open and end. [Manager.Run] loads the older open leases from a view of the machine. If
// both know a lease, the record from OnApplied is newer.
//
// Deadlines are in a wheel of 512 slots of 20 ms. A renewal only writes the new deadline into the
// lease. When the wheel reaches the lease's slot, the lease moves to the slot of its current
// deadline. So a renewal costs one look-up, and the wheel touches each lease about once per TTL.
//
// # Goroutines
//
// Package leader runs [Manager.Run], which starts one goroutine to load the table, and up to 32 while
// there is something to propose. Run joins them. No lock is held while another package is called.
package lease
