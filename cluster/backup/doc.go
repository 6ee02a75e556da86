// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package backup writes archives of the whole cluster by schedule, and removes old ones.
//
// Every node has a [Schedule], which periodically lists the backup location. The first node in turn
// writes an archive when the newest archive is old enough. Each later node waits longer, so it
// writes only if the earlier nodes are gone or cannot write. Nodes decide by the files in the
// location, not by what they know of each other. While an archive is growing, no other node begins
// one.
//
// Once three archives exist, a node skips the backup if the newest archive is good and holds all
// data of the cluster.
//
// Archives are dated by the cluster's clock. A node removes an archive as too old only if its own
// clock agrees. It removes few archives at a time, and always keeps the newest good archives. The
// last archive before an idle period is kept as long as the first archive after that period.
//
// After each new archive, a node rewrites the older archives without the agents that were purged.
// If the node stops, other nodes continue the work.
//
// A Schedule owns one goroutine.
package backup
