// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package scrub finds stored versions that are not what was saved.
//
// The machine takes a delta without applying it, and a disk may return other bytes than were
// written. So every node rebuilds versions at a bounded rate and checks their SHA-256: each new
// head within a minute, and every stored version about once a day. A version that does not match is
// compared with the voters' copies:
//
//   - A voter has a copy that verifies: the local copy is damaged. The node fetches the bytes that
//     differ and repairs its copy. If the repair does not help, the node stops because of damaged
//     data.
//   - A majority has the same bytes and none of them verifies: the saver gave a wrong hash. The
//     leader checks this itself and proposes to mark the version bad. A bad version is never
//     served, and nothing is saved on top of it. The scrubber then checks the rollbacks and forks
//     that copy the version.
//   - Otherwise it is too early to tell: a node is behind, or does not answer.
//     The question is asked again.
//
// A [Scrubber] owns two goroutines, ended and joined by Close: one verifies versions, and the other
// investigates mismatches. So a silent peer never delays the verification of a head. Applied
// entries are noted on raft's goroutine, which never waits.
//
// The package also bounds the memory in which a node rebuilds stored versions.
//
// A delta of a few bytes may make a state of 256 MiB, and two of them are held while one is
// rebuilt. The scrubber, a client's Verify and other nodes that inspect a version rebuild at the
// same time. All of them pass through the node's single [Gate], which admits one large state at a
// time and small states without waiting.
package scrub
