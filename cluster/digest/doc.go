// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package digest finds replicas that differ, and stops them.
//
// Replicas apply the same entries, so they must come to the same state. A replica can still
// diverge: through a bug in the program or a library, a memory error, or two releases that execute
// a command differently. Nothing else would notice, and the replica would keep answering, voting
// and leading. The machine therefore keeps a hash of everything that it has done ([fsm.Mark]). Once
// a second while there are writes, the leader logs the hash that it had at its last check. Every
// replica compares that hash with its own.
//
// A node that finds a difference refuses writes and asks every voter for its hash at that entry. A
// voter that is asked and has a different hash does the same. Each of these nodes then acts on the
// answers:
//
//   - A majority has the node's hash: the node continues.
//   - A majority has a different hash: the node stops, even if it leads, with a dedicated reason
//     and exit code. Its directory is closed permanently. Nobody knows when the node diverged, so
//     none of its data can be trusted.
//   - No majority agrees, or not enough answer: writes stay refused, and the
//     question is asked again. An operator decides which state counts.
//
// CockroachDB's consistency checker and TigerBeetle's state checker work the same way. The check
// detects bugs such as hashicorp/raft#695.
//
// A [Checker] owns two goroutines, ended and joined by Close; package leader runs
// [Checker.Propose]. Applied entries are noted on raft's goroutine, which never waits.
package digest
