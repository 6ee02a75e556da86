// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package gossip discovers nodes: which are members, what metadata each publishes, and which have
// stopped answering.
//
// A [Pool] wraps hashicorp/memberlist with the settings that Hawser needs: encryption, one label
// for each cluster, and fast probes (a silent node is declared dead in about one second). The pool
// also periodically joins every seed that is not a live member, because memberlist forgets dead
// nodes and never heals a long partition by itself.
//
// # Guarantees
//
// Gossip is only a hint. Any holder of the key can claim anything; messages arrive late, out of
// order or not at all; and two nodes may disagree. Gossip may trigger an election and fill an
// address book. It never changes membership or data.
//
// Members are alive, dead (stopped answering) or left (announced their departure). memberlist
// suspects a member for about 400 ms between a failed probe and declaring it dead. Callers cannot
// see that state, but can use [Member.Answered] instead. A limited number of dead and departed
// members stay listed for a limited time.
//
// # Events
//
// memberlist calls its delegates while it holds its node lock. Our delegates copy their arguments
// into a table and return. They never call memberlist, and take only the table's lock. No code
// calls memberlist while holding that lock.
//
// # Goroutines and failure
//
// A Pool runs goroutines that join seeds, send metadata, ping the members and read each socket.
// Close cancels their dials and waits for them to exit. memberlist's own goroutines exit soon after
// Close, but memberlist offers no way to wait for them. Invalid traffic is dropped and logged, at
// most a few lines per second.
//
// The package is internal to the server, although it can be imported: its API may change in any
// version. Its wire format is stable.
package gossip
