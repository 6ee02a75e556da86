// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package catchup brings a node that is new or far behind up to date: it
// fetches a checkpoint of another member's engine, after which raft goes on
// with the log. The fetch can be resumed within a file, after a restart of
// either side, and is held to a rate.
//
// # The side that has the state
//
// A [Source] makes checkpoints (hard links) on request, at most two at a time, and lists their
// files with sizes and SHA-256 ([Manifest]). Members that fetch at about the same time share a
// checkpoint. The source removes a checkpoint a few minutes after the last read, and when the node
// starts. Hashing and sending are held to a rate for the whole node, so that saves are not starved.
//
// # The side that fetches
//
// When the leader's log does not reach back far enough, the leader offers its state, and package
// consensus asks the [CatchUp]. The CatchUp refuses the offer and fetches the state itself, while
// raft keeps running and voting. It asks the members how far their logs reach, and tells them to
// keep the logs. The members include those of a newer configuration that the node has heard of. The
// node fetches a follower's checkpoint if possible. When all files are verified, consensus.Adopt
// swaps the machine; raft stops only for the swap. At the leader's next offer, the node answers
// that it needs no state, and the leader continues from the checkpoint's index.
//
// In the directory of a fetch:
//
//	manifest     what is being fetched, from whom; written first, durably
//	files/NAME   the files, complete or the beginning of one
//
// The fetcher trusts nothing in that directory. A file counts only when its bytes match the
// manifest's SHA-256, and is read again after a restart. If the source has lost the checkpoint, the
// fetcher starts on a new checkpoint. It keeps every file that both checkpoints share (same name,
// size and SHA-256: tables never change).
//
// Invariant: nothing outside the directory changes before every file is
// complete, durable and verified, and the engine has opened them and found the
// manifest's index.
//
// # It ends
//
// After six attempts in a row without progress, the node removes what it has fetched. The leader's
// next offer starts a new fetch. A founder of a cluster never fetches, because every log still begins
// at the first entry.
//
// A fetch that the leader's log has overtaken counts as progress. The node stays with its source and
// fetches only the files that have changed. That ends once such a fetch is short enough.
//
// # Trust
//
// The fetcher checks what a source sends. Names must be names of engine files, sizes must add up
// and fit on the disk, and no file may exceed its declared size. The source has proved that it
// knows the cluster secret, but a bug in the source must not cause a write outside the directory.
//
// # Goroutines
//
// A Source owns one goroutine that removes expired checkpoints, and one for each checkpoint being
// prepared. A CatchUp owns one goroutine that fetches, which starts another that asks members to
// keep their logs. Close joins them.
package catchup
