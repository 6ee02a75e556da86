// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package twophase runs transactions, in which several agents change their states atomically.
//
// Package txn decides how a vote, a decision or a deadline changes a transaction. This package
// stores the agents' queues, their locks and the staged votes. A [VoteTxn] stores its state as a save
// does, with a reference to the content, but creates no version. Only the record of the staged vote
// refers to the content, and no view exposes it. A commit turns all staged votes into versions at
// one revision. An abort drops the references.
//
// Every command that names an undecided transaction first compares the time of its entry with the
// deadline, so correctness does not depend on when [SweepTxns] runs. An archive holds transactions
// without payloads and staged votes; [Txns.Import] aborts the undecided ones.
//
// A transaction's record occupies its ID until the deadline has passed and every participant has
// acknowledged. From [table.Level7] on, each decision is also written to the log of package txnlog,
// which answers lookups and repeated requests afterwards.
//
// # Votes in memory
//
// From [table.Level11] on, the leader can collect votes in its memory, and propose them in one [SettleTxn].
// Such a vote takes no lock and needs no turn. It counts only if its fence and its base hold when the command
// is applied, and if its agent has neither a stored yes nor an unacknowledged decision. The command also commits
// the stored votes of the other participants.
//
// A transaction whose votes all arrive in time gets no record. Its command makes the checks of [BeginTxn], and
// uses the request's [Arrival] to detect an earlier delete or rollback to a cut. The log entry then occupies the
// ID until the deadline.
//
// # Steps
//
// From [table.Level11] on, a request can name the step that makes it; see [StepCall]. Package step keeps
// the transaction with that step's agent. A repeat of the request has another ID, and gets the first
// commit, or replaces an attempt that is still undecided. Each step thereby has at most one commit or
// undecided attempt with one identity.
//
// # Stalled queues
//
// From [table.Level10] on, the machine votes no for a participant that has not voted, if:
//
//   - the participant was deleted after the transaction began, or was deleted and had no owner by then;
//   - the participant is served and quarantined, and the transaction has at most ten seconds left, or is
//     first in the queue of a healthy participant with stored votes, with another transaction behind it; or
//   - the participant is overloaded, and the transaction gets its turn shortly before its deadline, with
//     another transaction behind it. Only the timeout of a stored vote causes an overload.
//
// Every change to an input of these rules calls [table.Tx.Review], and the machine calls
// [Txns.ReviewQueues] after each command. The work of one command is bounded. The remaining work, and the
// passing of time, are left to [SweepTxns] through a transaction's ReviewAt.
package twophase
