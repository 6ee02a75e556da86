// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package policy decides what a leader does about the members of its cluster,
// and what a voter does about a leader that seems to be gone. It is pure:
// [Decide] maps an [Input] to an [Action] and [Elect] an [Electorate] to an
// [Election], with reasons that people can read. It holds no state, starts
// nothing and knows no clock; durations are measured by the caller, which also
// carries actions out.
//
// # Members
//
// The goal is Wanted live voters, or the current number of voters if operators promoted more. A
// voter is dead only if both hold: the leader has had no raft contact with it for the stabilisation
// time, and gossip does not see it. A standby that has kept up for the stabilisation time is
// promoted to replace the dead voter. The dead voter then becomes a standby, and is removed if it
// stays dead. One change at a time: nothing is decided before the previous configuration is
// committed. The number of voters is even only during a change, because an even number tolerates no
// more failures than the odd number below it.
package policy
