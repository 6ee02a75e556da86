// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package commit collects the votes of transactions in the leader's memory, and proposes one command for each
// decision. That command, [twophase.SettleTxn], checks every vote. A mistake in the order of the asks
// therefore costs time, but cannot commit a wrong state.
//
// # Sessions
//
// A process votes through one session, on which it attaches its claims and its served prefixes. The messages
// are described in api/hawser/v1/voting.proto. A voter changes its state only when it gets a VoteDone with a
// commit, and the scheduler sends that only for a vote that the state machine has counted.
//
// # Records
//
// A transaction begins in memory if every participant has a voter. It gets its record, [twophase.BeginTxn],
// when it has been undecided for 200 ms, or when a caller needs to see it. Any other transaction gets its record
// at once. The scheduler follows all records, and adds its votes once every other yes is stored.
//
// # Lines
//
// Each agent has a line of transactions, in the order of their arrival. The open asks of a line form a chain,
// in which each vote rests on the state that the previous vote would leave.
//
//   - The asks of a line that are not proposed yet follow the order of arrival. No two transactions can
//     therefore wait for each other.
//   - An agent is asked for its next transaction as soon as the previous one is likely to commit. Commands are
//     proposed in the order of each chain, without waiting for their predecessors.
//   - A transaction that waits for an absent or late participant stands aside in its other lines. An agent keeps
//     a vote for longer if that vote has taken long, so that two slow agents meet. After a second, no agent keeps
//     a vote that waits for an absent participant, so that its steps continue.
//   - A transaction gets no place in a line in which it would time out. If one times out nevertheless, the line
//     drops those that are about to.
//   - If a vote is dropped, the later votes of its chain are void, and are asked again.
//
// The votes of a manual transaction, and votes that do not fit into one command, are stored one by one. They
// wait for their turn in the state machine's queues.
//
// # Goroutines
//
// The type scheduler holds all rules, and has no lock, clock or goroutine. A [Coordinator] runs one scheduler
// per term under a mutex. Package leader runs [Coordinator.Run], which starts one goroutine that waits for the
// proposed commands.
package commit
