// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package audit is the audit trail: who did what, from where, and whether it was allowed.
//
// The node that leads puts a [Note] before each command that it records, in the same entry of the
// log. The machine adds the command's outcome and stores both as an [Entry], in the same batch as
// the change. So every change has its entry, and every entry has its change. Events without a
// command, such as a refused login, arrive in a [Record].
//
// The trail has two shelves. One holds the changes that people and programs made. The other holds
// refusals, reads and the work of retention. Each shelf gets half of the bytes, so that a flood of
// refused calls cannot evict a change. Entries are removed when they are too old, and oldest first
// when their shelf is full.
//
// Two further shelves hold the history of the cluster: events that nobody requested, each a
// [Moment]. One shelf is for nodes and one for agents, so that ten thousand agents that lose their
// owners at once cannot evict an election. The machine finds these events in the results of
// commands, and calls [Tell] in the same batch. Events that only nodes see, such as a slow disk,
// arrive in a [Record]. A moment has fields instead of a sentence, because replicas of different
// versions must store the same bytes.
//
// Entries hold names, numbers and reasons, never a state, a message or a secret. They
// survive the restore of an archive and are not part of one.
package audit
