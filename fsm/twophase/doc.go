// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package twophase runs transactions: several agents change their states together or not at all.
//
// Package txn decides how a vote, a decision or a deadline changes a transaction. This package
// keeps the queues of the agents, their locks and the staged votes. A vote stores its state as a
// save does, with a reference to the content, but creates no version. Only the record of the staged
// vote refers to the content, and no view shows it. The commit turns all staged votes into
// versions, at one revision. An abort takes the references back.
//
// Every command that names an undecided transaction first compares the time of its entry with the
// deadline, so [SweepTxns] is only a nudge. An archive holds transactions without payloads and staged
// votes; [Txns.Import] aborts those that were not decided.
package twophase
