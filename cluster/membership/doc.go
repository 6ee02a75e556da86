// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package membership decides which nodes belong to a cluster. It bootstraps a cluster, joins one,
// and maintains the number of voters. Package datadir stores each node's identity and promise.
//
//   - [Bootstrapper] bootstraps a cluster by collecting promises, answers other nodes' requests for
//     promises, and joins instead if the cluster already exists.
//   - [Joiner] asks to join a cluster, and [JoinHandler] handles that request on the leader.
//   - [Tracker] polls the members for their progress, [Controller] applies the decisions of package
//     policy once per second, and [Manager] executes operators' requests.
//
// # Bootstrap
//
// N nodes, the initial members, are started with the same initial peers: a list of N peer addresses
// ([InitialPeers]). The node with the lowest address coordinates. It asks which node answers at each
// address. It waits until all N answer, none belongs to a cluster, and all have the same initial
// peers. Then it durably promises to join a new cluster ID, and asks every other node for the same
// durable promise. Only when all N have promised does the coordinator write the first
// configuration, with all N as voters.
//
// A node runs Raft only under the cluster ID that it belongs to or has promised. A promise may be
// replaced while the node has no Raft state, which happens when the coordinator has lost its disk.
// Three rules make that safe:
//
//   - Cluster IDs are ordered ([datadir.ClusterID.Compare]), and a node's promises only increase. A
//     coordinator creates an ID above every ID that it has seen.
//   - Raft is stopped while a promise is replaced, and the node checks for Raft state again after
//     Raft has stopped.
//   - A node that has Raft state, or has joined a cluster, never makes a promise.
//
// A node also dials the coordinator's address before it promises. Safety does not depend on this
// call. The call keeps a live coordinator from losing its promises to a delayed request or to a
// foreign node.
//
// Invariant: among all cluster IDs ever bootstrapped from one list of initial peers, at most one
// has a majority of its initial members able to vote. Suppose that X < Y were both bootstrapped,
// and that a node m voted under X and is an initial member of Y. Promises increase, so m promised X
// before Y. It had no Raft state when it promised Y, and never ran Raft under X afterwards, so it
// cannot have voted under X. Hence no node that voted under X is an initial member of Y, and a
// majority of X's initial members has lost its disks. (If a majority of the disks was set aside,
// and returns after another cluster was bootstrapped on empty disks, both clusters can run. The
// nodes cannot distinguish that case from lost disks.)
//
// # Goroutines
//
// [Bootstrapper.Run] and [Joiner.Run] run in the caller's goroutine, and wait for any goroutines
// that they start. Tracker and Controller own one goroutine each, and the tracker starts one more
// for each poll in flight. Close waits for them.
package membership
