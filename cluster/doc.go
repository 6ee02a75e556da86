// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package cluster assembles a Hawser node from its components: the data directory, the state
// machine, the peer port, Raft, gossip, and the servers for clients, peers and probes. The
// sub-packages do the work. This package opens them in order, connects them, and closes them in
// reverse order.
//
// # Life of a node
//
// [Open] locks the data directory (package datadir), opens the state machine and the ports, and
// starts Raft. Raft talks to no peer until the node has committed itself to a cluster. In the
// background, the node then bootstraps a cluster with the other nodes in Config.Join, or joins an
// existing cluster (package membership). Once the node is a member, it starts gossip and serves
// clients. Until then it returns hawser.ErrUnavailable with the reason for the wait.
//
// A node halts when continuing could do harm: after a store fails or hangs, on damaged files, or on
// an unknown command (package internal/halt). [Node.Done] signals the halt, and [Node.Err] returns
// the cause. [Node.Close] stops the node gracefully: a leader transfers its leadership, calls in
// flight finish, and all data is made durable.
//
// # Files
//
// node.go declares [Node]. open.go and close.go hold the order of start and shutdown, components.go
// connects the components, and leader_jobs.go lists the jobs of the leader. Every other file is
// named after its topic.
//
// # Calling other nodes
//
// The calls between nodes are declared in cluster/peer/peerpb/peer.proto. The package that owns a
// protocol has an RPCClient and an RPCServer for it: catchup, digest, failover, membership,
// readindex and scrub. peerServer (peer.go) embeds these servers. Its interceptor, authorizePeer,
// admits only members unless it lists the method. To add a call, add a method to the owner's
// RPCServer and make the call with peer.Call.
//
// Package internal/async calls several nodes at once, usually those of discovery.others. Only
// package readindex and membership.Tracker schedule their own calls, because they keep at most one
// call in flight per node and do not wait for a slow node.
//
// # Goroutines
//
// Close joins all goroutines of a Node. In addition to those that the sub-packages document, there
// are:
//
//   - run, which bootstraps or joins the cluster and then ends;
//   - runSelfChecks, which checks readiness, disk space and gossip metadata every second;
//   - measurePauses, which measures how long the process does not run;
//   - serveDiskProbes, which syncs a file when the leader asks whether the disk responds;
//   - refreshPlacements, which asks restarted members for their zones;
//   - bootstrapAccess, which enables access control in a new cluster;
//   - recoverAccess, which submits a recovered administrator's token;
//   - recordTrend, which records the figures for the console's charts;
//   - one runReloader each for the cluster secret and, if configured, the TLS certificate and the
//     encryption key;
//   - encrypter.run, which encrypts old files if there is a key;
//   - the three loops of discovery;
//   - one goroutine per listener of the gRPC and HTTP servers;
//   - one goroutine that writes the quarantine file after a halt.
//
// # Locks and initialization
//
// Node has no mutex of its own. Its fields are set in three stages, and are not reassigned
// afterwards:
//
//  1. Open sets the fields that run from the start. The peer port and Raft are already active
//     during this stage, so a callback that can run early checks Node.built first.
//  2. Open starts the gRPC and HTTP servers. Their handlers may use every field of the first stage.
//  3. run sets the components of a member and then closes Node.joined. Other goroutines call
//     hasJoined or checkJoined before they use these components.
//
// The locks of this package guard a few fields each, and are not nested. The only exception is
// replica.startMu, which is held while Raft is opened. It is taken before replica.mu, and never by
// code that Raft calls.
//
// # Stability
//
// This package and its sub-packages are internals of the server, although Go can import them. Their
// names may change with any version. Only the names that package hawsertest exposes are stable:
// Config, Tuning and Node.
package cluster
