// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package datadir manages a node's data directory. The directory is locked, private, and belongs to
// exactly one node.
//
//   - [Directory] is the directory of a running node. It holds the lock and maintains the ballast
//     file, which reserves disk space.
//   - [NodeFile] is node.json. Its [State] records the node's ID, the cluster that the node belongs
//     to or has promised to join, and the addresses of its peers ([AddressBook]). Package
//     membership describes the promises.
//   - [PeerProgress] records the progress of the other members, so that a member that was restored
//     from an old copy is detected.
//   - [Inspect], [OpenStopped] and [CreateSuccessor] serve preflight checks and disaster recovery.
//
// The package starts no goroutines.
package datadir
