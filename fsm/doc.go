// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package fsm is the replicated state machine: it applies log entries, keeps the registry of
// commands, and shows views of the state. Each noun of the state, such as histories or claims, has a
// package below.
//
// # Determinism
//
// [Machine.Apply] is a function of the state and the log entries. It reads no
// clock, no randomness and nothing of the machine it runs on; time is the
// stamp in each batch, and moves forward only. Replicas that applied the same
// entries have the same [Machine.Digest], however the entries were grouped,
// whatever restarts, crashes and swaps lay between. So a refusal is a
// [Result], the same everywhere, and never an error; an error stops the
// replica, because one that guesses diverges.
//
// # Durability
//
// All that one call of Apply does is one batch of the engine, with the index
// of the last entry in it. It is in memory until the engine flushes: a crash
// leaves the state of some earlier index, exactly, and the log must still hold
// the entries after it. [Machine.Durable] names that index, [Machine.Flush]
// moves it. The state itself is the raft snapshot; [Machine.Checkpoint] copies
// it by hard links, [Machine.Swap] puts such a copy in its place.
//
// # Levels
//
// Each command carries the feature level that introduced it. A command of an
// unknown kind, or of a level above the machine's, stops the replica with
// halt.Level; it is never skipped.
//
// Something new is declared once and then used behind the level:
//   - a command is a type with its methods (see [Command]) and a line with [table.Level3] in commandTypes;
//   - a new field of an older command, see extended;
//   - a new rule, or a new field of a stored record, applies where tx.State.Level >= [table.Level3];
//   - the leader asks [Info].Level >= [table.Level3] before it proposes any of it, and does without if not.
//
// Before the first release the formats of the log and of the state changed in
// place: what an earlier development build made is refused with halt.Level too.
//
// # Concurrency
//
// Apply and Swap are called by one goroutine at a time; everything else by
// any. A [View] is a moment of the state and stays what it is, also over a
// Swap. The machine starts no goroutine of its own; the engine's end with
// [Machine.Close].
//
// # Stability
//
// The package is an internal of the server, although Go can import it: its names may
// change with any version. What it stores and replicates does not.
package fsm
