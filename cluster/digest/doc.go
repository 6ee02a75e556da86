// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package digest detects replicas that have diverged, and stops them.
//
// Replicas apply the same entries, so they must reach the same state. A replica can still diverge
// through a bug in the program or a library, a memory error, or two releases that execute a command
// differently. Nothing else would notice, and the replica would keep answering, voting and leading.
// The state machine therefore keeps a running hash of its changes ([fsm.Mark]). Once per second
// while there are writes, the leader replicates the hash that it had at its last check. Every
// replica compares that hash with its own.
//
// A node that finds a difference rejects writes and asks every voter for its hash at that entry. A
// voter that is asked and has a different hash does the same. Each of these nodes then acts on the
// answers:
//
//   - If a majority has the node's hash, the node continues.
//   - If a majority has a different hash, the node stops, even if it leads, with a dedicated reason
//     and exit code. Its directory is quarantined permanently. The time of the divergence is
//     unknown, so none of its data can be trusted.
//   - If no majority agrees, or too few voters answer, the node keeps rejecting writes and asks
//     again. An operator decides which state to keep.
//
// CockroachDB's consistency checker and TigerBeetle's state checker work the same way. The check
// detects bugs such as hashicorp/raft#695.
//
// A [Checker] owns two goroutines, which Close stops; package leader runs [Checker.Propose].
// Applied entries are recorded on Raft's goroutine, which never blocks.
package digest
