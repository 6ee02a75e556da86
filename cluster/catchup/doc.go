// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package catchup brings a new or lagging node up to date. It fetches a checkpoint of another
// member's engine, after which Raft continues with the log. A fetch is rate-limited, and can resume
// in the middle of a file after a restart of either side.
//
// # The source
//
// A [Source] creates checkpoints (hard links) on request, at most two at a time, and lists their
// files with sizes and SHA-256 ([Manifest]). Members that fetch at about the same time share a
// checkpoint. The source removes a checkpoint a few minutes after the last read, and when the node
// starts. Hashing and sending are rate-limited for the whole node, so that saves are not starved.
//
// # The fetching node
//
// When the leader's log does not reach back far enough, the leader offers its state, and package
// consensus passes the offer to the [CatchUp]. The CatchUp declines the offer and fetches the state
// itself, while Raft keeps running and voting. It asks the members for the ranges of their logs,
// and asks them to retain the logs. The members include those of any newer configuration that the
// node has heard of. The node fetches a follower's checkpoint if possible. When all files are
// verified, package consensus swaps the state machine; Raft stops only for the swap. At the
// leader's next offer, the node answers that it needs no state, and the leader continues from the
// checkpoint's index.
//
// The fetch directory contains:
//
//	manifest     the checkpoint's files and source; written first, durably
//	files/NAME   the files, complete or partial
//	part-NAME    an encrypted partial file, while its intact prefix is copied
//
// The fetcher trusts nothing in that directory. A file counts only when its bytes match the
// manifest's SHA-256, and is read again after a restart. If the source has lost the checkpoint, the
// fetcher starts on a new checkpoint. It keeps every file that both checkpoints share (same name,
// size and SHA-256; tables are immutable).
//
// Invariant: nothing outside the directory changes until every file is complete, durable and
// verified, and the engine has opened the files and found the manifest's index.
//
// # Termination
//
// After six consecutive attempts without progress, the node removes the fetched files. The leader's
// next offer starts a new fetch. A node never fetches during bootstrap, because every log still
// begins at the first entry.
//
// A fetch that the leader's log has overtaken counts as progress. The node keeps its source and
// fetches only the files that have changed. This repeats until a fetch is short enough.
//
// # Trust
//
// The fetcher validates everything that a source sends. Names must be names of engine files, sizes
// must add up and fit on the disk, and no file may exceed its declared size. The source has proved
// that it knows the cluster secret, but a bug in the source must not cause a write outside the
// directory.
//
// # Goroutines
//
// A Source owns one goroutine that removes expired checkpoints, and one for each checkpoint being
// prepared. A CatchUp owns one goroutine that fetches, which starts one for each of up to 32 files
// in flight, and one that asks members to retain their logs. Close waits for them.
package catchup
