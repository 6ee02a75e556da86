// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package effect keeps journals of agents' external side effects, such as payments.
//
// [BeginEffect] asks whether the caller may run an effect. [FinishEffect] or a save records its
// outcome, and [ResolveEffect] records the outcome manually. A rollback never undoes a journal. A
// version reflects an effect's outcome if it was saved after the effect finished, on a line of
// versions that no rollback has abandoned. A restore reports all other effects
// ([Journals.EffectsAt]).
//
// A fork has its own journal, which refers to its source's journal and a position in it. The fork
// sees the current state of the effects before that position. A journal counts its readers, and is
// removed with the last one.
//
// From [table.Level3] on, a journal is never full. Each new effect trims it: the oldest results are
// dropped, and effects that no rollback can reach are forgotten (trim.go). An effect whose result
// was dropped is still done. A result that is too long for one command arrives in pieces
// (piece.go).
//
// From [table.Level7] on, a partial restore adds effects from an archive (restore.go). It copies those
// of deleted agents, and so does an undelete that cannot inherit them (copy.go).
//
// From [table.Level10] on, a resolution can name its attempt, so that a late request cannot resolve
// the next attempt.
//
// From [table.Level11] on, a result may exceed the size of a response, and is then stored and read in
// chunks (result.go).
//
// From [table.Level11] on, a cluster that replaces another cluster inherits its idempotency keys
// ([table.State.KeyOrigin]).
package effect
