// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package table is the base of all nouns of the state machine: keys, records and their
// encoding, and one way to read and write them.
//
// A record or a command names its fields once, and [Fields] encodes and decodes them. A [Tx] shows
// the stored rows as the commands of a batch have left them, and gathers what they write; a view
// reads through a read-only Tx. There are three ways to keep something:
//   - [Tx.Put], [Tx.Get] and [Tx.Scan] for small values;
//   - a [Family] for records that one batch reads and changes again and again;
//   - [Tx.Set] and [Tx.Delete] for what no command reads.
//
// The records that several nouns need are here too: agents, their versions, transactions and
// staged votes. Rules are not: they are in the packages of the nouns and in fsm.
package table
