// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package effect keeps journals: what agents did to the world outside, such as a payment.
//
// [BeginEffect] asks whether the caller may run an effect, [FinishEffect] or a save records its
// end, and [ResolveEffect] records it by hand. No rollback touches a journal. A version reflects
// the end of an effect if it was saved after the end, on a line of versions that no rollback has
// abandoned. A restore reports all other effects ([Journals.EffectsAt]).
//
// A fork has a journal of its own, which names the journal of its source and a position in it. The
// fork sees the current state of the effects before that position. A journal counts its readers,
// and is removed with the last reader.
//
// From [table.Level3] on a journal is never full. Each new effect makes room: the oldest results
// are dropped, and effects that no rollback can reach are forgotten (trim.go). An effect that has
// lost its result is still done. A result that is too long for one command comes in pieces
// (piece.go).
package effect
