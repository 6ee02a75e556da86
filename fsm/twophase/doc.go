// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package twophase runs transactions, in which several agents change their states atomically.
//
// Package txn decides how a vote, a decision or a deadline changes a transaction. This package
// stores the agents' queues, their locks and the staged votes. A vote stores its state as a save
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
//     first in a healthy participant's queue with another transaction behind it; or
//   - the participant is overloaded, and the transaction gets its turn shortly before its deadline, with
//     another transaction behind it.
//
// Every change to an input of these rules calls [table.Tx.Review], and the machine calls
// [Txns.ReviewQueues] after each command. The work of one command is bounded. The remaining work, and the
// passing of time, are left to [SweepTxns] through a transaction's ReviewAt.
package twophase
