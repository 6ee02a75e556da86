// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package propose carries commands to the raft log and their results back to
// those who wait for them.
//
// A [Proposer] gathers the commands that wait together into one log entry, a batch, stamps it with
// machine time (see [Clock]) and hands it to raft. A few batches are in flight at a time, and new
// commands collect in the next batch. A caller gets its result, matched by the batch's id, when the
// local machine has applied the batch. Nobody waits for raft's futures: some are never answered.
//
// If a transaction still lacks other votes, a vote waits briefly to share an entry with those votes
// or with any other command.
//
// # Pacing
//
// An entry costs the cluster much more than a command in it. Callers that were answered together
// mostly write again at once. If the next entry left without them, two groups of callers would take
// turns, each with entries of half the size. So an entry waits until the callers of the previous
// entry have sent again, for at most as long as that entry took. A full entry does not wait, and a
// lone caller never does. Waiting is useless if callers do not return, or send without waiting for
// their answers. In that case the next 96 entries leave at once, and then the proposer tries
// waiting again.
//
// # Lanes
//
// Parts of large contents use a separate lane, with one part in each entry. When that lane is full,
// a part waits instead of being refused. Other commands always go first and have their own
// in-flight slots. While a command waits for such a slot, at most one part is handed to raft;
// otherwise at most maxInFlight parts are. So parts put only a few entries of 128 KiB ahead of a
// command, and parts still make progress under any load of saves.
//
// # What a caller learns
//
// A command is in one of three places, and leaves each under Proposer.mu, so
// that exactly one party ends it:
//
//   - a queue. It has not been executed and, once taken out, never will be:
//     CodeNotLeader, CodeUnavailable, CodeDeadline, CodeCanceled.
//   - a registered batch, under an id that no other batch ever has. The party that removes the
//     batch ends it. OnApplied ends it with results. Loss of leadership, a new term, Close or the
//     wait limit ends it with CodeOutcomeUnknown. If raft refused the entry, the loop ends the
//     batch with CodeNotLeader or CodeUnavailable. Only such a refusal proves that the batch was
//     not executed.
//   - a caller that has left. The batch's end is told to nobody.
//
// # Races with leadership and application
//
// The loop takes commands from a queue, checks that raft leads in the ready
// term and registers the batch in one critical section, and hands the entry to
// raft after it, since that may block.
//
//   - Applied before Propose returns: the batch is registered by then.
//   - Leadership lost after registration: OnLeadership ends the batch as
//     unknown, though it may not have been handed over; the loop then finds it
//     gone and drops it. Between this look and Propose it can slip into the
//     log, even into that of a later term of this node; it was reported
//     unknown, which stays true.
//   - Leadership lost and regained before anybody told us: the entry lands in
//     the later term, and its results are true results. Its stamp is older
//     than that term's start, and the machine never lets time go back. Commands
//     that depend on the leader's memory name the LeaderStart they rely on.
//   - Applied after step-down, or twice: the id is no longer registered.
//   - Propose refuses a batch that has already been ended as unknown: the loop
//     finds it gone and tells nobody; unknown stays true.
//   - Submit against step-down: Submit sees the ready term and queues the command in one critical
//     section. OnLeadership clears the term and empties the queues in one critical section. No
//     command stays behind in the queues of a node that does not lead.
//   - OnApplied sets the ready term, under the same mutex, and only while raft agrees. The
//     LeaderStart must be the one that this process proposed for the term that OnLeadership last
//     reported. If raft has lost that term without reporting it yet, the ready term is briefly
//     wrong. Raft then refuses entries, and a read compares the ready term with raft's term and
//     asks a majority.
//
// A command's buffer is copied into the entry outside the mutex, while others
// may end the batch. So a buffer is used again only after a result from the
// machine, which implies that the copy was made.
//
// # Goroutines
//
// One loop, ended and joined by Close. OnApplied and OnLeadership run on raft's
// goroutines and never block.
package propose
