// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package recovery reads a stopped node's data from its directory, without the cluster. Use it when
// the cluster is gone, or has lost data that only this directory still holds.
//
// [Open] locks the directory and works on a copy of the state and the log, so that the directory
// stays as it was whatever happens. It applies the whole log, also the newest entries. Without the
// other nodes, nobody can say whether those entries were committed, and keeping an unacknowledged
// version is better than losing an acknowledged one. [Node.Committed] returns the last entry that
// the node knew to be committed. If the log is damaged, Open applies the entries before the damage
// and reports the damage.
//
// [Compare] finds the best of several directories, and says what it may lack.
// [Comparison.Found] makes it the first node of a new cluster, with all that the state
// has, and closes the old directories.
//
// The package starts no goroutine and talks to no other node.
package recovery
