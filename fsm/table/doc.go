// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package table is the storage layer of the state machine: its keys, its records and their
// encoding, and the transaction type that reads and writes them.
//
// A record or a command lists its fields once, and [Fields] both encodes and decodes them. A [Tx]
// spans one batch, that is, all entries of one Apply call. It collects the batch's writes, and its
// reads include them. A view reads through a read-only Tx. There are three ways to store data:
//   - [Tx.Put], [Tx.Get] and [Tx.Scan] for small values;
//   - a [Family] for records that one batch reads and changes repeatedly;
//   - [Tx.Set] and [Tx.Delete] for values that no command reads.
//
// The package also defines the records that several packages share: agents, their versions,
// transactions and staged votes. The rules for changing them are in fsm and its other subpackages.
package table
