// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package readindex determines the log index that a linearizable read must wait for.
//
// A read is linearizable if it sees every write that was acknowledged before the read began. On the
// leader, an [Indexer] determines the index in rounds. Each round:
//
//  1. closes its list of callers,
//  2. checks that the node is in its ready term: a term whose first command the local state machine
//     has applied, so that the commit index covers every previously acknowledged write,
//  3. records the commit index,
//  4. asks enough voters of the latest configuration for their term, and asks the remaining voters
//     too if one fails or takes 5 ms. A majority, including the leader, must answer with exactly
//     the ready term, to a request sent after step 3.
//
// A voter durably raises its term before it votes for a newer leader, and the majority that elected
// such a leader shares a voter with the majority of step 4. Hence no newer leader had committed
// anything when the callers arrived. Answers to earlier requests prove nothing and never count;
// counting them is the flaw in hashicorp/raft's VerifyLeader. The protocol does not depend on
// clocks.
//
// One round serves all callers that were waiting when it began, and a later caller waits for the
// next round. On other nodes the Indexer asks the leader, with the same rule: one request serves
// all callers that were waiting when it was sent. The caller then waits for the local state
// machine. A follower's own commit index is never used.
//
// While the node leads, it polls all voters every second even without readers, because the answers
// carry the voters' wall clocks and free disk space.
//
// An Indexer owns one goroutine for rounds, two for requests to the leader, and at most one for
// each voter that has yet to answer. Close stops all of them and waits for them.
package readindex
