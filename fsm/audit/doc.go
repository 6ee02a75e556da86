// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package audit stores the audit log: who did what, from where, and whether it was allowed.
//
// The leader puts a [Note] before each audited command, in the same log entry. The machine adds the
// command's outcome and stores both as an [Entry], in the same batch as the change, so a change and
// its entry are atomic. Events without a command, such as a rejected login, arrive in a [Record].
//
// Entries are kept in two queues. One holds the changes made by people and programs. The other
// holds rejected calls, reads and the work of retention. Each queue gets half of the bytes, so that
// a flood of rejected calls cannot evict a change. Entries are removed when they expire, and oldest
// first when their queue is full.
//
// Two further queues hold the cluster history: events that no caller requested, each stored as a
// [Moment]. One queue is for nodes and one for agents, so that ten thousand agents that lose their
// owners at once cannot evict an election. The machine derives these events from the results of
// commands, and calls [AddFacts] in the same batch. Events that only nodes observe, such as a slow
// disk, arrive in a [Record]. A moment has fields instead of a sentence, because replicas of
// different versions must store the same bytes.
//
// Entries hold names, numbers and reasons, but never a state, a message or a secret. They survive
// the restore of an archive and are not part of archives.
package audit
