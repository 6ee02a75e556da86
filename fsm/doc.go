// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package fsm is the replicated state machine: it applies log entries, keeps the registry of
// commands, and shows views of the state. Each noun of the state, such as histories or claims, has a
// package below.
//
// # Determinism
//
// [Machine.Apply] is a function of the state and the log entries. It reads no clock, no randomness
// and nothing about its host. Time is the stamp in each batch, and only moves forward. Replicas
// that applied the same entries have the same [Machine.Digest], regardless of batching, restarts,
// crashes and swaps. So a refusal is a [Result], the same on every replica, and never an error. An
// error stops the replica, because a replica that guesses would diverge.
//
// # Durability
//
// Each call of Apply writes one batch of the engine, which includes the index of the last entry.
// The batch stays in memory until the engine flushes. A crash leaves the state of some earlier
// index, exactly, and the log must still hold the entries after it. [Machine.Durable] names that
// index, [Machine.Flush] moves it. The state itself is the raft snapshot; [Machine.Checkpoint]
// copies it by hard links, [Machine.Swap] puts such a copy in its place.
//
// # Levels
//
// Each command carries the feature level that introduced it. A command of an
// unknown kind, or of a level above the machine's, stops the replica with
// halt.Level; it is never skipped.
//
// Something new is declared once and then used behind the level:
//   - a command is a type with its methods (see [Command]) and a line with [table.Level4] in commandTypes;
//   - a new field of an older command uses the interface extended (level.go);
//   - a new rule, or a new field of a stored record, applies where tx.State.Level >= [table.Level4];
//   - the leader asks [Info].Level >= [table.Level4] before it proposes any of it, and otherwise
//     works without the new feature.
//
// Before the first release the formats of the log and of the state changed in place. Data from an
// earlier development build is also refused with halt.Level.
//
// # Concurrency
//
// Only one goroutine at a time may call Apply and Swap. Everything else is safe for concurrent use.
// A [View] is a snapshot of the state and never changes, even across a Swap. The machine starts no
// goroutine. The engine's goroutines end with [Machine.Close].
//
// # Stability
//
// The package is an internal of the server, although Go can import it: its names may change with
// any version. Its stored and replicated formats are stable.
//
// The package also writes the work of agents into archives and restores it: messages, effects,
// transactions and cuts. Package history does the same for the agents and their versions.
//
// [ExportWork] yields work after all agents. [ImportWork] continues an import after all agents are
// imported. Each noun knows how to export and import its own records.
package fsm
