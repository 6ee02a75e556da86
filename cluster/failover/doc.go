// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package failover detects a dead leader long before Raft's own timeout does, and starts an
// election.
//
// Raft's timeouts stay long, so that a disk that stalls for a second causes no election. Fast
// detection uses other signals. Every node keeps an idle liveness connection ([LivenessConn]) to the
// leader. When the leader's process dies, the connection closes immediately, and a new dial finds
// no listener or a different process. A frozen or partitioned host leaves the connection open. In
// that case gossip, Raft's last contact and pings on the peer port must all agree. The pure
// function [policy.Elect] makes the decision. This package collects its inputs and carries out the
// decision.
//
// Nothing here is needed for safety. A false alarm costs only an election, because Raft's voting
// rules still hold.
//
// A [Detector] runs one goroutine, one more for the connection, and at most one ping. Close stops
// them and waits for them.
package failover
