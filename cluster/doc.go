// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package cluster composes a node of Hawser from its parts: the data
// directory, the state machine, the peer port, raft, gossip, and the servers
// for clients, peers and probes. The work is in the sub-packages; this one
// opens them in order, connects them, and closes them in the opposite order.
//
// # Life of a node
//
// [Open] locks the data directory, opens the state machine and the ports and starts raft, which
// talks to no peer until the node has promised itself to a cluster. Then, in the background, the
// node founds a cluster with the other nodes of its start line, or joins a cluster (package
// membership). Once the node belongs to a cluster, it gossips and answers clients. Until then it
// answers hawser.ErrUnavailable and says what it is waiting for.
//
// A node stops itself when continuing could do harm: a store that fails or hangs, damaged files, a
// command it does not know (package internal/halt). [Node.Done] signals the stop, and [Node.Err]
// says why. [Node.Close] stops the node on purpose: a leader first transfers its leadership,
// running calls end, and everything is made durable.
//
// # Files
//
// A file that adapts a sub-package is named after that package: lead.go lists the jobs of the
// leader, scrub.go lets the scrubber ask other nodes and answers their questions, and so on.
//
// # Asking other nodes
//
// A question is a call in cluster/peer/peerpb/peer.proto, and a method of peerServer answers it. The
// function ask (peer.go) makes one call to one node. Package internal/async asks several nodes at
// once, usually those of roster.others. The roster (roster.go) uses both to learn who the members
// are, where they are, and what they remember of this node.
//
// Only package readindex and membership.Tracker ask by themselves, because they keep at most one
// question open for each node and do not wait for a slow node.
//
// # Goroutines
//
// Node owns one goroutine that founds or joins (run), and one that checks readiness, disk and
// metadata each second (watch). One goroutine enables access control in a new cluster, one sends a
// recovered administrator's token to the leader, and one watches the secret's file. With TLS, one
// watches the certificate's files. With an encryption key, two work on encryption. grpcServer and
// httpServer own one goroutine each, and the roster three. The sub-packages document their own
// goroutines. One more goroutine records the trend. Close joins them all.
//
// # Locks
//
// No lock of this package is held while another is taken, or while another package is called. The
// only exception is replica.startMu, which is held while raft is opened. It is taken before
// replica.mu, and never by code that raft calls.
//
// # Stability
//
// The package and those below it are internals of the server, although Go can import them: their
// names may change with any version. Only the names that package hawsertest exposes are stable:
// Config, Tuning and Node.
package cluster
