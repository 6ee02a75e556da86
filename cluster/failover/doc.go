// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package failover notices that the leader is gone long before raft's own timeout
// does, and has the node stand for election.
//
// Raft's timeouts stay long, so that a disk that stalls for a second causes no election. Fast
// detection uses other signs. Every node keeps an idle connection, called a line, to the leader.
// When the leader's process dies, the line closes at once, and a new dial finds no listener or a
// different process. A frozen or partitioned host leaves the line open. In that case gossip, raft's
// last contact and pings on the peer port must all agree. The pure function [policy.Elect] makes
// the decision. This package collects its inputs and carries out the decision.
//
// Nothing here is needed for safety. A false alarm costs only an election, because raft's voting
// rules still hold.
//
// A [Detector] runs one goroutine, one more for the line, and at most one ping;
// Close ends and joins them.
package failover
