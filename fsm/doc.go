// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package fsm is the replicated state machine. It applies log entries, holds the registry of
// commands, and provides views of the state. Each part of the state, such as histories or claims,
// has a subpackage.
//
// # Determinism
//
// [Machine.Apply] is a function of the state and the log entries. It reads no clock, no randomness
// and nothing about its host. Time is the timestamp in each batch, and only moves forward. Replicas
// that applied the same entries have the same [Machine.Digest], regardless of batching, restarts,
// crashes and swaps. A rejected command is therefore a [Result], identical on every replica, and
// never an error. An error stops the replica, because a replica that guessed would diverge.
//
// # Durability
//
// Each call of Apply writes one engine batch, which includes the index of the last entry. The batch
// stays in memory until the engine flushes. A crash leaves the exact state of some earlier index,
// and the log must still hold the entries after it. [Machine.Durable] returns that index, and
// [Machine.Flush] advances it. The state itself is the Raft snapshot: [Machine.Checkpoint] copies
// it with hard links, and [Machine.Swap] installs such a copy.
//
// # Levels
//
// Each command carries the feature level that introduced it. A command of an unknown kind, or of a
// level above the machine's, stops the replica with halt.Level; it is never skipped.
//
// Levels below [MinLevel] only replay. The engine has no log of its own, so a directory of any release
// can hold unapplied entries, and replicas compare digests. Every rule of every level therefore stays.
// A leader leaves those levels with its first entry, so code outside this package never checks for them.
//
// A released level never changes. A new feature is gated by the newest level, which is unreleased:
//   - A new command is a type with its methods (see [Command]) and a line with [table.Level11] in
//     commandTypes.
//   - A new field of an older command uses the [fieldLeveler] interface.
//   - A new rule, or a new field of a stored record, applies only if tx.State.Level >=
//     [table.Level11].
//   - The leader checks [Info].Level >= [table.Level11] before it proposes any of these, and
//     otherwise works without the feature.
//
// Data in the format of an unreleased development build is also rejected with halt.Level.
//
// # Archives
//
// Package history exports and imports agents and their versions. This package adds the work items:
// messages, effects, transactions and cuts. [ExportWork] yields them after all agents, and
// [ImportWork] continues an import once all agents are imported. Each subpackage converts its own
// records.
//
// # Concurrency
//
// Only one goroutine at a time may call Apply and Swap. Everything else is safe for concurrent use.
// A [View] is a snapshot of the state and never changes, even across a Swap. The machine starts no
// goroutine. The engine's goroutines end with [Machine.Close].
//
// # Stability
//
// Although the package can be imported, it is internal to the server, and its API may change in any
// version. Its stored and replicated formats are stable.
package fsm
