// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package scrub detects and repairs corrupt stored versions.
//
// The state machine stores a delta without applying it, and a disk may return different bytes than
// were written. Every node therefore rebuilds versions at a bounded rate and checks their SHA-256:
// each new head within a minute, and every stored version about once a day. An inline keyframe waits
// for the daily pass, because its save has checked its hash. A version that does not match is
// compared with the voters' copies:
//
//   - If a voter has a copy that verifies, the local copy is damaged. The node fetches the bytes
//     that differ and repairs its copy. If the repair does not help, the node stops because of
//     damaged data.
//   - If a majority has the same bytes and none of them verifies, the client supplied a wrong hash.
//     The leader checks this itself and proposes to mark the version bad. A bad version is never
//     served, and nothing is saved on top of it. The scrubber then checks the rollbacks and forks
//     that copy the version.
//   - Otherwise a node is behind or does not answer, and the comparison is repeated later.
//
// A [Scrubber] owns two goroutines, which Close stops. One verifies versions, and the other
// investigates mismatches, so that an unresponsive peer never delays the verification of a head.
// Applied entries are recorded on Raft's goroutine, which never blocks.
//
// # Memory
//
// The package also bounds the memory that a node uses to rebuild stored versions. A delta of a few
// bytes may produce a state of 256 MiB, and a rebuild holds two states. The scrubber, a client's
// Verify call and other nodes' inspections can rebuild at the same time. All of them pass through
// the node's single [Gate], which admits one large state at a time, and small states without
// waiting.
//
// The gate also has a budget in bytes, which the node's other rebuilds and its HTTP API share. A
// version that exceeds the budget is never rebuilt. The gate then streams it: it checks the hash of a
// keyframe, and only the checksums of a delta chain. Such a chain counts as neither good nor bad. A
// damaged copy is still repaired, if a majority of the voters have the same intact bytes.
// [Gate.Oversized] lists its agent.
package scrub
