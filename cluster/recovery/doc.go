// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package recovery reads a stopped node's data from its directory, without the cluster. Use it when
// the cluster is gone, or has lost data that only this directory still holds.
//
// [Open] locks the directory and works on a copy of the state and the log, so that the directory is
// never modified. It applies the whole log, including the newest entries. Without the other nodes,
// it cannot know whether those entries were committed, and keeping an unacknowledged version is
// better than losing an acknowledged one. [Node.Committed] is the last entry that the node knew to
// be committed. If the log is damaged, Open applies the entries before the damage and reports the
// damage.
//
// [Compare] finds the best of several directories, and reports what it may lack. [Comparison.Bootstrap]
// bootstraps the first node of a new cluster from that directory's entire state, and quarantines
// the old directories.
//
// The package starts no goroutine and contacts no other node.
package recovery
