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
package twophase
