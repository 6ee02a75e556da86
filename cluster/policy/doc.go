// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package policy decides how a leader changes the membership of its cluster, and how a voter reacts
// to a leader that appears to have failed. It is pure: [Decide] maps an [Input] to an [Action], and
// [Elect] maps an [ElectionInput] to an [Election], both with human-readable reasons. It holds no
// state, starts nothing and reads no clock. The caller measures durations and carries out the
// actions.
//
// # Members
//
// The goal is Wanted live voters, or the current number of voters if operators promoted more. A
// voter is dead if the leader has had no Raft contact with it for the stabilisation time. A standby
// that has kept up for that time is promoted to replace the dead voter. The dead voter then becomes a
// standby. It is removed only if it stays dead, and gossip does not see it either.
// Changes happen one at a time: nothing is decided before the previous configuration is committed.
// The number of voters is even only during a change, because an even number tolerates no more
// failures than the odd number below it.
//
// # Zones
//
// If all live voters and ready standbys have a zone, the leader promotes into the zone with the fewest
// voters. It also swaps a voter of the fullest zone for a standby of an emptier zone: it promotes the
// standby, and later demotes the voter. The rules keep no state, so a new leader finishes the swap.
// An even number of voters that results from a removal is no swap, and the leader fills the vacancy.
//
// If all live voters have a zone, a dead standby stays a member, so that its zone can return after any
// time. Only at the limit of members does the leader remove the standby that has been silent longest,
// once it has been silent for ForgetStandby.
package policy
