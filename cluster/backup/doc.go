// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package backup writes archives of the whole cluster on a schedule, and removes old archives.
//
// Every node has a [Schedule], which periodically lists the backup location. The nodes are ranked,
// and the first node writes an archive when the newest archive is old enough. Each later node waits
// longer, so it writes only if the earlier nodes are down or cannot write. Nodes coordinate through
// the files in the location, not through their view of each other. While an archive is growing, no
// other node starts one.
//
// Once three archives exist, a node skips the backup if the newest archive is valid and contains
// all of the cluster's data.
//
// Archives are dated by the cluster's clock. A node removes an archive as too old only if its own
// clock agrees. It removes only a few archives at a time, and always keeps the newest valid
// archives. The last archive before an idle period is kept as long as the first archive after that
// period. A node also removes expired backups after a failed write, so that a full location recovers.
//
// After each new archive, a node rewrites the older archives without the agents that were purged.
// If the node stops, other nodes continue the work.
//
// With Config.Incremental, the nodes also write increments, in the same order. Increments continue
// while a full archive is being written. Two nodes may write at once, because a restore accepts
// increments that overlap. A node requests a full archive if it cannot continue the newest chain.
//
// A location has one key. A node with a new key writes an archive at once. A node whose key was replaced
// writes only if the other nodes fail, and a node without a key never writes beside encrypted archives.
// A node also reports if the location's history has forked.
//
// A Schedule owns one goroutine, and a second one for increments.
package backup
