// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package propose batches commands into raft log entries, and returns the results to their callers.
//
// A [Proposer] collects the queued commands into one log entry, called a batch, stamps it with
// machine time (see [Clock]) and passes it to raft. A few batches are in flight at a time, while
// new commands collect in the next batch. A caller gets its result, matched by batch ID, when the
// local state machine has applied the batch. The Proposer never waits for raft's futures, because
// some never complete.
//
// If a transaction still lacks other votes, a vote waits briefly to share an entry with those votes
// or with any other command. The commands of a [Group] wait for each other in the same way.
//
// # Pacing
//
// An entry costs the cluster much more than a command in it. Callers that get their results
// together usually write again immediately. If the next entry were proposed without them, two
// groups of callers would alternate, each with entries of half the size. So an entry waits until
// the callers of the previous entry have submitted again, for at most as long as that entry took. A
// full entry does not wait, and a single caller never does. Waiting is useless if callers do not
// return, or submit without waiting for results. In that case the next 96 entries are proposed
// immediately, and then the Proposer tries waiting again. After an entry with transactions, the next
// entry waits for the votes of the agents whose turn has come, and for the initiators of the
// committed transactions.
//
// # Lanes
//
// Parts of large contents use a separate bulk lane, with one part per entry. When that lane is
// full, a part waits instead of being rejected. Other commands always go first and have their own
// in-flight slots. Two parts are in flight, and half as many while a command waits for such a slot. So
// parts put only a few entries of 128 KiB ahead of a command, and still make progress under any load of
// saves.
//
// If a sync takes 2 ms or more, two parts would leave the disk's bandwidth unused. A window then admits up
// to 16 parts, which raft writes with shared syncs. The window holds the bytes that a majority commits in
// the time of a few syncs, so it stays narrow if a disk or a link lacks bandwidth. Meanwhile other
// entries do not wait for each other, but join the next sync. Beside them, parts use half of the window.
// If no client has sent a small write for five seconds, the window may grow to 32 parts.
//
// # Distant majorities
//
// If the nearest majority is 5 ms or more away, waiting for an entry in flight costs more than another
// entry does. Entries then overlap: about 16 are in flight, and a full entry leaves at once. Each lane has
// a window in bytes, which aims at a queue of one round trip or 100 ms, whichever is less. That bounds the
// wait of a small command behind large ones. On a thin link, a part travels alone. If the leader's sync
// takes half a round trip or more, only full entries overlap. The same holds while the callers write without
// pauses and the followers add a fifth to the round trip, because one shared entry is then faster.
//
// # Outcomes
//
// A command is in one of three states. It leaves each under Proposer.mu, so exactly one goroutine
// completes it:
//
//   - Queued. It has not been executed, and never will be once it is withdrawn. It fails with
//     CodeNotLeader, CodeUnavailable, CodeDeadline or CodeCanceled.
//   - In a registered batch, which has a unique ID. The goroutine that unregisters the batch
//     completes it. OnApplied completes it with results. Loss of leadership, a new term, Close or
//     the timeout completes it with CodeOutcomeUnknown. If raft rejects the entry, the loop
//     completes the batch with CodeNotLeader or CodeUnavailable. Only such a rejection proves that
//     the batch was not executed.
//   - Abandoned by its caller. The result is discarded.
//
// # Races with leadership and application
//
// In one critical section, the loop dequeues commands, checks that raft is the leader in the ready
// term, and registers the batch. It then proposes the entry outside the mutex, because that may
// block.
//
//   - Applied before Propose returns: the batch is already registered.
//   - Leadership lost after registration: OnLeadership completes the batch as unknown, although it
//     may not have been proposed. The loop then finds it unregistered and drops it. If the loss
//     falls between that check and Propose, the entry can still reach the log, even in a later term
//     of this node. The reported outcome, unknown, remains correct.
//   - Leadership lost and regained before OnLeadership is called: the entry lands in the later
//     term, and its results are valid. Its timestamp predates that term, but the state machine
//     never lets time go backward. Commands that depend on the leader's in-memory state name the
//     LeaderStart that they rely on.
//   - Applied after step-down, or twice: the ID is no longer registered.
//   - Propose rejects a batch that was already completed as unknown: the loop finds it unregistered
//     and does nothing. Unknown remains correct.
//   - Submit racing with step-down: Submit checks the ready term and queues the command in one
//     critical section. OnLeadership clears the term and drains the queues in one critical section.
//     So no command stays queued on a non-leader.
//   - OnApplied sets the ready term under the same mutex, and only if raft agrees. The LeaderStart
//     must be the one that this process proposed for the term that OnLeadership last reported. If
//     raft has lost that term but not yet reported it, the ready term is briefly wrong. Raft then
//     rejects entries, and a read compares the ready term with raft's term and confirms it with a
//     quorum.
//
// A command's buffer is copied into the entry outside the mutex, while other goroutines may
// complete the batch. So a buffer is reused only after a result from the state machine, which
// implies that the copy is finished.
//
// # Goroutines
//
// There is one loop, which Close stops and joins. OnApplied and OnLeadership run on raft's
// goroutines and never block.
package propose
